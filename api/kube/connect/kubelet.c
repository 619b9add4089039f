/* kubelet.c - from a pod to its container, its node and that node's kubelet. */
#include "api/kube/connect/kubelet.h"

#include "api/fetch/url.h"
#include "api/kube/connect/internal.h"
#include "api/kube/connect/tunnel.h"
#include "api/kube/object/simulated.h"
#include "api/kube/schema/resource.h"
#include "api/kube/storage/storage.h"
#include "api/kube/webhook/service.h"
#include "api/kube/webhook/webhook.h"
#include "base/assert.h"

static const char *const container_lists[] = {"spec.initContainers", "spec.containers",
                                              "spec.ephemeralContainers"};

static struct kube_status *no_address(struct arena *a, const struct val *addresses)
{
    struct bytes known = {0};
    VAL_EACH (address, addresses) {
        bytes_printf(&known, "%s{%s %s}", known.len > 0 ? " " : "", val_str(address, "type"),
                     val_str(address, "address"));
    }
    return kube_fail(a, 500, "", "no preferred addresses found; known addresses: [%s]",
                     str_take_bytes(a, &known));
}

static struct kube_status *address_of(struct kube_request *r, const struct val *node,
                                      struct kubelet_address *out)
{
    if (node_is_simulated(node)) {
        out->is_simulated = true;
        return kube_bad_request(
            r->arena, "node %s is simulated: it has no kubelet, and its containers run no process",
            meta_name(node));
    }
    const struct kube_connect_config *config = &r->server->connect->config;
    const struct val *addresses = val_at(node, "status.addresses");
    const struct val *address = NULL;
    for (size_t i = 0; address == NULL && config->address_types[i] != NULL; i++) {
        address = val_find(addresses, "type", config->address_types[i]);
    }
    if (address == NULL) {
        return no_address(r->arena, addresses);
    }
    int64_t port = val_int(node, "status.daemonEndpoints.kubeletEndpoint.Port");
    const struct fetch_proxy *tunnel =
        kube_tunnel_to(r->server->connect->tunnels, r->arena, val_str(node, "metadata.name"));
    *out = (struct kubelet_address){
        val_str(address, "address"), port > 0 ? port : config->port,
        tunnel != NULL ? tunnel : kube_webhooks_cluster_proxy(r->server->webhooks), false};
    /* A node writes its own address, which must not bring a path into the URL. */
    const char *authority = str_host_port(r->arena, out->host, out->port);
    if (!fetch_address_parse(slice_str(authority), 0, &(struct fetch_address){0})) {
        return kube_fail(r->arena, 500, "", "node %s has the invalid address %s",
                         val_str(node, "metadata.name"), str_quote(r->arena, authority));
    }
    return NULL;
}

struct kube_status *connect_find_kubelet(struct kube_request *r, const char *node_name,
                                         struct kubelet_address *out)
{
    struct val *node = NULL;
    struct kube_status *failure =
        storage_get_tree(STORAGE_CALL(r), KUBE_RESOURCE(nodes), "", node_name, &node);
    return failure != NULL ? failure : address_of(r, node, out);
}

struct kube_status *kube_kubelet_route(struct kube_request *r, const struct val *node,
                                       const char *path, struct fetch_request *call,
                                       struct fetch_client **client)
{
    struct kubelet_address kubelet = {0};
    struct kube_status *failure = address_of(r, node, &kubelet);
    if (failure == NULL) {
        call->url = str_printf(r->arena, "https://%s%s",
                               str_host_port(r->arena, kubelet.host, kubelet.port), path);
        call->proxy = kubelet.proxy;
        *client = connect_kubelet_client(r->server->connect, false);
    }
    return failure;
}

static struct kube_status *choose_container(struct kube_request *r, const struct val *pod,
                                            const char **name)
{
    if ((*name)[0] == '\0' && val_count(pod, "spec.containers") == 1) {
        *name = val_str(val_first(val_at(pod, "spec.containers")), "name");
    }
    for (size_t i = 0; i < ARRAY_LEN(container_lists); i++) {
        if (val_find(val_at(pod, container_lists[i]), "name", *name) != NULL) {
            return NULL;
        }
    }
    if ((*name)[0] != '\0') {
        return kube_bad_request(r->arena, "container %s is not valid for pod %s", *name, r->name);
    }
    struct bytes names = {0};
    for (size_t i = 0; i < ARRAY_LEN(container_lists); i++) {
        VAL_EACH (container, val_at(pod, container_lists[i])) {
            bytes_printf(&names, "%s%s", names.len > 0 ? " " : "", val_str(container, "name"));
        }
    }
    return kube_bad_request(r->arena,
                            "a container name must be specified for pod %s, choose one of: [%s]",
                            r->name, str_take_bytes(r->arena, &names));
}

/* As on a real node, a container that has never run has no log. */
static struct kube_status *check_has_run(struct kube_request *r, const struct val *pod,
                                         const char *name)
{
    VAL_EACH (list, val_get(pod, "status")) {
        const struct val *status =
            str_ends(list->key, "Statuses") ? val_find(list, "name", name) : NULL;
        if (val_has(status, "state.waiting") && !val_has(status, "lastState.terminated")) {
            return kube_bad_request(r->arena,
                                    "container \"%s\" in pod \"%s\" is waiting to start: %s", name,
                                    r->name, val_str(status, "state.waiting.reason"));
        }
    }
    return NULL;
}

struct kube_status *connect_pod_call(struct kube_request *r, const char *endpoint,
                                     const char *container, const char *query,
                                     struct fetch_request *out, bool *has_empty_log)
{
    struct val *pod = NULL;
    struct kube_status *failure =
        storage_get_tree(STORAGE_CALL(r), KUBE_RESOURCE(pods), r->namespace, r->name, &pod);
    if (failure == NULL && container != NULL) {
        failure = choose_container(r, pod, &container);
    }
    out->url = NULL;
    if (failure != NULL || !val_has(pod, "spec.nodeName")) {
        return failure;
    }
    struct kubelet_address kubelet = {0};
    failure = connect_find_kubelet(r, val_str(pod, "spec.nodeName"), &kubelet);
    if (kubelet.is_simulated && has_empty_log != NULL) {
        *has_empty_log = true;
        return check_has_run(r, pod, container);
    }
    if (failure != NULL) {
        return failure;
    }
    struct bytes url = {0};
    bytes_printf(&url, "https://%s/%s/%s/%s", str_host_port(r->arena, kubelet.host, kubelet.port),
                 endpoint, r->namespace, r->name);
    if (container != NULL) {
        bytes_printf(&url, "/%s", container);
    }
    if (query[0] != '\0') {
        bytes_printf(&url, "?%s", query);
    }
    out->url = str_take_bytes(r->arena, &url);
    out->proxy = kubelet.proxy;
    return NULL;
}

struct fetch_client *connect_kubelet_client(struct kube_connect *connect, bool skip_verify)
{
    if (skip_verify || connect->kubelet_bundle == NULL) {
        return kube_clients_unverified(&connect->kubelets);
    }
    struct fetch_client *client = NULL;
    connect_reload_bundle(connect);
    struct slice bundle = slice_str(connect->kubelet_bundle); /* it was tried when it was read */
    ASSERT(kube_clients_trusting(&connect->kubelets, bundle, &client, NULL) == OK);
    return client;
}
