/* inspect_dns.c - whether a Service kube-dns of the operator's leads anywhere. */
#include "api/kube/object/kube_dns.h"
#include "api/kube/object/well_known.h"
#include "base/ip.h"
#include "controllers/cluster/status/act/inspect.h"

#define SERVICE_PATH "/api/v1/namespaces/" KUBE_DNS_NAMESPACE "/services/" KUBE_DNS_NAME
#define SLICES_PATH                                                                                \
    "/apis/discovery.k8s.io/v1/namespaces/" KUBE_DNS_NAMESPACE                                     \
    "/endpointslices?labelSelector=" LABEL_SERVICE_NAME "%3D" KUBE_DNS_NAME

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
