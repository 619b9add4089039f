/* inspect_services.c - who serves and balances Services, and whether kube-dns and APIServices work. */
#include "api/kube/object/built_ins.h"
#include "api/kube/object/kube_dns.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"
#include "base/ip.h"
#include "cluster/checks/act/reach.h"
#include "cluster/status/act/inspect.h"

#define API_SERVICE "/api/v1/namespaces/default/services/kubernetes"
#define BALANCERS "/api/v1/services?fieldSelector=spec.type%3DLoadBalancer"
#define SERVICE_PATH "/api/v1/namespaces/" KUBE_DNS_NAMESPACE "/services/" KUBE_DNS_NAME
#define SLICES_PATH                                                                                \
    "/apis/discovery.k8s.io/v1/namespaces/" KUBE_DNS_NAMESPACE                                     \
    "/endpointslices?labelSelector=" LABEL_SERVICE_NAME "%3D" KUBE_DNS_NAME
#define API_SERVICES "/apis/apiregistration.k8s.io/v1/apiservices"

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

void inspect_dns(struct inspection *in, const struct cluster_record *record)
{
    const struct val *service =
        record_has(record, "dns-service") ? inspect_get(in, SERVICE_PATH).object : NULL;
    if (kube_dns_is_built_in(service) ||
        ip_family_of(val_str(service, "spec.clusterIP"))[0] == '\0') {
        return;
    }
    const struct val *slices = inspect_get(in, SLICES_PATH).object;
    in->facts->dns_is_unserved = slices != NULL;
    VAL_EACH (slice, val_at(slices, "items")) {
        VAL_EACH (endpoint, kube_dns_wrote(slice) ? NULL : val_at(slice, "endpoints")) {
            in->facts->dns_is_unserved &= !val_bool_or(endpoint, "conditions.ready", true);
        }
    }
}

void inspect_apis(struct inspection *in)
{
    struct arena *a = in->arena;
    const struct val *list = inspect_get(in, API_SERVICES).object;
    struct api_facts *apis = xarena_calloc(a, val_count(list, "items") + 1, sizeof(*apis));
    in->facts->unavailable_apis = apis;
    VAL_EACH (item, val_at(list, "items")) {
        const struct val *service = val_at(item, "spec.service");
        const struct val *condition = meta_condition(item, "Available");
        if (service != NULL && meta_condition_is(item, "Available", "False")) {
            apis[in->facts->n_unavailable_apis++] = (struct api_facts){
                .name = meta_name(item),
                .service =
                    str_printf(a, "%s/%s", val_str(service, "namespace"), val_str(service, "name")),
                .message = val_str(condition, "message"),
                .lacks_service = val_str_is(condition, "reason", "ServiceNotFound"),
            };
        }
    }
}
