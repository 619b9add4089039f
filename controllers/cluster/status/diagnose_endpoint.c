/* diagnose_endpoint.c - whether the cluster's name leads to it. */
#include "controllers/cluster/status/diagnose_internal.h"

/* NULL if it does, or if that is unknown: many a NAT is silent to the hosts behind it. */
static const char *objection(const struct diagnoser *d, const struct server_probe *probe)
{
    if (probe->report != NULL) {
        const char *id = probe->report->record.id;
        return is_set(id) && !str_eq(id, d->out.record->id) ? "another cluster answers" : NULL;
    }
    bool is_certain = probe->outcome == CALL_PORT_CLOSED || probe->outcome == CALL_UNTRUSTED ||
                      probe->is_unresolved;
    return is_certain ? probe->error : NULL;
}

void diagnose_endpoint(struct diagnoser *d)
{
    const char *endpoint = d->serving != NULL ? str_or(d->out.record->endpoint, "") : "";
    for (size_t i = 0; i < d->facts->n_probes && is_set(endpoint); i++) {
        const struct server_probe *probe = &d->facts->probes[i];
        const char *reason = str_eq(probe->url, endpoint) ? objection(d, probe) : NULL;
        if (reason != NULL) {
            ADD_FAULT(
                d, FAULT_ENDPOINT_WRONG, "",
                str_printf(d->arena, "the endpoint %s leads to no server: %s", endpoint, reason),
                .steps = {
                    {FIX_ACT,
                     .text = "point that name at a server that runs, or give another --endpoint"}});
        }
    }
}
