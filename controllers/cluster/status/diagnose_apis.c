/* diagnose_apis.c - aggregated APIs whose servers do not answer. */
#include "controllers/cluster/status/diagnose_internal.h"

#define METRICS_API "v1beta1.metrics.k8s.io"

static struct fault fault_of(struct arena *a, const struct api_facts *api,
                             const char *const *server)
{
    bool is_metrics = str_eq(api->name, METRICS_API);
    const struct fix removal = {FIX_COMMAND, server,
                                .text = str_printf(a, "kubectl delete apiservice %s", api->name)};
    struct fault fault = {
        FAULT_API_UNAVAILABLE, "",
        str_printf(a, "the API %s is unavailable, so %sno namespace can be deleted: %s", api->name,
                   is_metrics ? "`kubectl top` and autoscalers fail, and " : "",
                   str_or(api->message, "")),
        .steps = {removal}};
    if (api->lacks_service) {
        fault.instead = (struct fix){FIX_ACT, .text = "install its add-on again"};
        fault.instead_for = "to keep that API";
        return fault;
    }
    const char *hint = is_metrics ? " (if their log says x509, see \"metrics-server\" in "
                                    "docs/kubernetes/add-ons.md)"
                                  : "";
    fault.steps[0] = (struct fix){
        FIX_ACT,
        .text = str_printf(a, "repair the pods behind the Service %s, or the way to them%s",
                           api->service, hint)};
    fault.if_gone = removal;
    fault.if_gone_means = "you no longer want that add-on";
    return fault;
}

void diagnose_apis(struct diagnoser *d)
{
    const char *const *server = STRINGS(d->serving_name);
    for (size_t i = 0; d->serving != NULL && i < d->facts->n_unavailable_apis; i++) {
        diagnosis_add(d, fault_of(d->arena, &d->facts->unavailable_apis[i], server));
    }
}
