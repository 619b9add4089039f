/* diagnose_services.c - the built-ins for Services, aggregated APIs, and the name server. */
#include "base/shell_word.h"
#include "cluster/status/diagnose_internal.h"

#define METRICS_API "v1beta1.metrics.k8s.io"

/* Warns if a built-in component is off and nothing replaces it, or is on beside its replacement. */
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
              .instead_for = "to return to the built-in DNS server");
}

static struct fault fault_of(struct arena *a, const struct api_facts *api,
                             const char *const *server)
{
    bool is_metrics = str_eq(api->name, METRICS_API);
    const struct fix removal = {
        FIX_COMMAND, server,
        .text = str_printf(a, "kubectl delete apiservice %s", shell_word(a, api->name))};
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
