/* diagnose_dns.c - a name server of the operator's that has taken over, and does not run. */
#include "controllers/cluster/status/diagnose_internal.h"

void diagnose_dns(struct diagnoser *d)
{
    if (d->serving == NULL || !d->facts->dns_is_unserved) {
        return;
    }
    ADD_FAULT(d, FAULT_DNS_UNSERVED, "",
              "pods cannot resolve names: the Service kube-system/kube-dns has no ready endpoint",
              .steps = {{FIX_ACT, .text = "start or repair the pods that the Service selects"}},
              .instead = {FIX_COMMAND, STRINGS(d->serving_name),
                          .text = "kubectl -n kube-system delete service kube-dns"},
              .instead_for = "to return to the built-in name server");
}
