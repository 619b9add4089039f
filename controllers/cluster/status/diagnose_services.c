/* diagnose_services.c - built-ins for Services that are off without a successor, or on beside one. */
#include "controllers/cluster/status/diagnose_internal.h"

void diagnose_services(struct diagnoser *d)
{
    const struct service_facts *facts = &d->facts->services;
    if (is_set(facts->unreachable)) {
        diagnosis_warn(d, d->own,
                       str_printf(d->arena,
                                  "the built-in kube-proxy is off, and nothing serves the Service "
                                  "kubernetes at %s on this host",
                                  facts->unreachable),
                       "install or repair the add-on that replaces it, or run "
                       "`pintle-kube up --enable=kube-proxy` on a server");
    }
    if (facts->n_yielded > 0) {
        const char *more =
            facts->n_yielded > 1 ? str_printf(d->arena, " and %zu more", facts->n_yielded - 1) : "";
        diagnosis_warn(d, "",
                       str_printf(d->arena,
                                  "another load balancer has taken the Service %s%s from the "
                                  "built-in one",
                                  facts->yielded, more),
                       "to leave all Services to it, run `pintle-kube up --disable=load-balancer` "
                       "on a server");
    }
}
