/* dns_service.c - a Service without a selector, marked by a label. */
#include "controllers/kubelet/network/dns_service.h"

#include "base/ip.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "controllers/kubelet/cluster/objects.h"

#define OWNER_LABEL "app.kubernetes.io/managed-by"
#define OWNER "pintle-node"
#define PLACE_IN_RANGE 10u /* where the manifests of name servers expect it */

static void add_port(struct arena *a, struct val *service, const char *name, const char *protocol)
{
    struct val *port = val_push(val_ensure(a, service, "spec.ports", VAL_LIST), val_new_map(a));
    val_set_str(a, port, "name", name);
    val_set_str(a, port, "protocol", protocol);
    val_set_int(a, port, "port", 53);
}

const char *dns_service_create(struct kube_client *client, struct task *task, struct arena *a)
{
    const struct kube_resource *services = KUBE_RESOURCE(services);
    struct api_reply api = kube_client_call(
        client, task, a, "GET", kube_path_of(a, services, "default", "kubernetes"), NULL);
    struct ip ip;
    if (!ip_parse(val_slice(api.object, "spec.clusterIP"), &ip)) {
        return api.fault;
    }
    uint8_t *last = &ip.bytes[ip.len - 1];
    *last = (uint8_t)(*last + PLACE_IN_RANGE - 1); /* the API has the first address */
    struct val *service = val_new_map(a);
    val_set_str(a, service, "metadata.name", DNS_SERVICE_NAME);
    meta_set_label(a, service, OWNER_LABEL, OWNER);
    val_set_str(a, service, "spec.clusterIP", ip_text(a, &ip));
    add_port(a, service, "dns", "UDP");
    add_port(a, service, "dns-tcp", "TCP");
    const char *path = kube_path_of(a, services, DNS_SERVICE_NAMESPACE, "");
    struct api_reply reply = kube_client_call(client, task, a, "POST", path, service);
    if (reply.code == 422) { /* that address is taken */
        val_unset(service, "spec.clusterIP");
        reply = kube_client_call(client, task, a, "POST", path, service);
    }
    return reply.code == 409 || reply.code == 403 ? NULL : reply.fault; /* 403: a server does it */
}

const char *dns_service_address(struct arena *a, const struct val *service)
{
    const char *owner = meta_label(service, OWNER_LABEL);
    struct ip ip;
    bool ours = owner != NULL && str_eq(owner, OWNER) && val_count(service, "spec.selector") == 0 &&
                ip_parse(val_slice(service, "spec.clusterIP"), &ip);
    return ours ? ip_text(a, &ip) : NULL;
}
