/* inspect_services.c - whether anything serves Services, and who balances them. */
#include "api/kube/object/built_ins.h"
#include "api/kube/object/meta.h"
#include "controllers/cluster/status/act/inspect.h"
#include "controllers/cluster/system/reach.h"

#define API_SERVICE "/api/v1/namespaces/default/services/kubernetes"
#define BALANCERS "/api/v1/services?fieldSelector=spec.type%3DLoadBalancer"

static void find_yielded(struct inspection *in, struct service_facts *facts)
{
    const struct val *list = inspect_get(in, BALANCERS).object;
    VAL_EACH (service, val_at(list, "items")) {
        if (meta_condition(service, BALANCER_YIELDED_CONDITION) != NULL &&
            facts->n_yielded++ == 0) {
            facts->yielded =
                str_printf(in->arena, "%s/%s", meta_namespace(service), meta_name(service));
        }
    }
}

static void try_api_service(struct inspection *in, struct service_facts *facts)
{
    const struct val *api = inspect_get(in, API_SERVICE).object;
    struct reach_target target = {
        .kind = REACH_LISTENER,
        .port = (uint16_t)val_int(val_first(val_at(api, "spec.ports")), "port")};
    if (ip_parse(val_slice(api, "spec.clusterIP"), &target.address) &&
        reach_all(in->host->task, in->arena, REACH_HOST, &target, 1, in->host->stopping) == 0) {
        facts->unreachable =
            str_host_port(in->arena, ip_text(in->arena, &target.address), target.port);
    }
}

void inspect_services(struct inspection *in, const struct cluster_record *record)
{
    struct cluster_facts *facts = in->facts;
    if (record_has(record, "load-balancer")) {
        find_yielded(in, &facts->services);
    }
    if (!record_has(record, "kube-proxy") && facts->own.runs && facts->own.state->runs_node) {
        try_api_service(in, &facts->services);
    }
}
