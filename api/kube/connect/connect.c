/* connect.c - the component, and what all its subresources do first. */
#include <stdlib.h>

#include "api/kube/admit/admit.h"
#include "api/kube/connect/internal.h"
#include "api/kube/connect/tunnel.h"
#include "api/kube/schema/resource.h"
#include "base/assert.h"
#include "base/mem.h"

#define KUBELET_PORT_DEFAULT 10250u
#define BUNDLE_ARENA_BYTES 4096u

static const char *const default_address_types[] = {"Hostname",    "InternalDNS", "InternalIP",
                                                    "ExternalDNS", "ExternalIP",  NULL};

static const struct {
    const char *subresource;
    struct kube_status *(*handle)(struct kube_request *r);
} handlers[] = {
    {"attach", connect_exec}, {"exec", connect_exec},
    {"log", connect_log},     {"portforward", connect_port_forward},
    {"proxy", connect_proxy},
};

static enum err load_bundle(struct kube_connect *connect, const char *file, struct err_ctx *ec)
{
    struct arena *a = xarena_create(BUNDLE_ARENA_BYTES);
    struct slice pem;
    struct fetch_client *client = NULL;
    enum err e = str_read_file(a, file, &pem, ec);
    if (e == OK && pem.len == 0) {
        e = err_set(ec, ERR_INVALID, "%s is empty", file);
    }
    const char *bundle = e == OK ? str_base64(a, pem, BASE64_PADDED) : "";
    if (e == OK) {
        e = kube_clients_trusting(&connect->kubelets, slice_str(bundle), &client, ec);
        e = err_wrap(ec, e, "%s", file);
    }
    if (e == OK) {
        free(connect->kubelet_bundle);
        connect->kubelet_bundle = xstrdup(bundle);
    }
    connect->bundle_read_ms = loop_now_ms(connect->kubelets.loop);
    arena_destroy(&a);
    return e;
}

void connect_reload_bundle(struct kube_connect *connect)
{
    if (loop_now_ms(connect->kubelets.loop) - connect->bundle_read_ms >= KUBE_CLIENTS_PAIR_MS) {
        struct err_ctx ec = {{0}};
        (void)load_bundle(connect, connect->config.ca_file, &ec); /* the previous one stays */
    }
}

enum err kube_connect_create(struct kube_server *server, const struct kube_connect_config *config,
                             struct kube_connect **out, struct err_ctx *ec)
{
    struct kube_connect *connect = xalloc(sizeof(*connect));
    *connect = (struct kube_connect){
        .config = *config,
        .kubelets = {.loop = server->loop,
                     .log = server->log,
                     .cert_file = config->cert_file,
                     .key_file = config->key_file},
        .others = {.loop = server->loop},
        .tunnels = kube_tunnels_create(server),
    };
    if (config->address_types == NULL || config->address_types[0] == NULL) {
        connect->config.address_types = default_address_types;
    }
    if (config->port == 0) {
        connect->config.port = KUBELET_PORT_DEFAULT;
    }
    enum err e = kube_clients_load(&connect->kubelets, ec);
    if (e == OK && config->ca_file != NULL && config->ca_file[0] != '\0') {
        e = load_bundle(connect, config->ca_file, ec);
    }
    if (e != OK) {
        kube_connect_destroy(&connect);
        return err_wrap(ec, e, "kubelet client");
    }
    *out = connect;
    return OK;
}

void kube_connect_destroy(struct kube_connect **connect)
{
    if (*connect != NULL) {
        kube_clients_deinit(&(*connect)->kubelets);
        kube_clients_deinit(&(*connect)->others);
        kube_tunnels_destroy(&(*connect)->tunnels);
        free((*connect)->kubelet_bundle);
        free(*connect);
        *connect = NULL;
    }
}

struct kube_status *kube_connect_handle(struct kube_request *r)
{
    for (size_t i = 0; i < ARRAY_LEN(handlers); i++) {
        if (str_eq(handlers[i].subresource, r->subresource->name)) {
            return handlers[i].handle(r);
        }
    }
    return kube_no_such_path(r->arena);
}

struct kube_status *connect_admit(struct kube_request *r, struct val *options)
{
    if (kube_param(r, "dryRun") != NULL) {
        return kube_bad_request(r->arena, "dryRun is not supported");
    }
    val_set_str(r->arena, options, "kind", r->subresource->kind);
    val_set_str(r->arena, options, "apiVersion", r->subresource->api_version);
    struct kube_admission admission = {
        .request = r, .operation = ADMIT_CONNECT, .name = r->name, .object = options};
    struct kube_status *refusal = kube_admit_mutate(&admission);
    return refusal != NULL ? refusal : kube_admit_validate(&admission);
}
