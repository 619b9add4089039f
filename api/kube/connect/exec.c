/* exec.c - pods/exec, attach and portforward.
 *
 * Container runtimes speak SPDY and the older WebSocket protocols, which are passed through. The
 * two protocols of kubectl since 1.31 are translated to SPDY, so they work with every kubelet.
 */
#include <inttypes.h>

#include "api/kube/auth/authz.h"
#include "api/kube/connect/forward.h"
#include "api/kube/connect/internal.h"
#include "api/kube/connect/relay.h"
#include "api/kube/schema/resource.h"
#include "base/assert.h"
#include "base/url_escape.h"

#define PORT_FORWARD_PROTOCOL "portforward.k8s.io"
#define TUNNEL_PROTOCOL "SPDY/3.1+" PORT_FORWARD_PROTOCOL /* SPDY in binary messages */

static const struct {
    const char *option;
    const char *for_kubelet;
} switches[] = {{"stdin", "input"}, {"stdout", "output"}, {"stderr", "error"}, {"tty", "tty"}};

struct kube_status *kube_connect_authorize(struct kube_request *r)
{
    const struct kube_target *t = &r->target;
    if (str_eq(t->verb, "create") || t->group[0] != '\0' ||
        !str_in(t->subresource, STRINGS("attach", "exec", "portforward"))) {
        return NULL;
    }
    struct kube_access access = {.user = &r->user, .target = *t};
    access.target.verb = "create";
    struct kube_decision decision = kube_authz_decide(r, &access);
    return decision.allowed ? NULL
                            : kube_forbidden(r->arena, "", "pods", t->name, "%s", decision.reason);
}

static struct kube_status *admit(struct kube_request *r, struct val *options)
{
    struct kube_status *refusal = kube_connect_authorize(r);
    return refusal != NULL ? refusal : connect_admit(r, options);
}

static struct kube_status *locate(struct kube_request *r, const char *endpoint,
                                  const char *container, const char *query,
                                  struct fetch_request *call)
{
    struct kube_status *failure = connect_pod_call(r, endpoint, container, query, call, NULL);
    if (failure != NULL) {
        return failure;
    }
    if (call->url == NULL) {
        return kube_bad_request(r->arena, "pod %s does not have a host assigned", r->name);
    }
    return r->upgrade ? NULL : kube_bad_request(r->arena, "Upgrade request required");
}

static bool offers(struct kube_request *r, const char *protocol)
{
    return kube_socket_asked(r) && val_contains(kube_socket_protocols(r), protocol);
}

static struct kube_status *pass_through(struct kube_request *r, struct fetch_request call)
{
    const struct kube_forward to = {
        .client = connect_kubelet_client(r->server->connect, false),
        .call = call,
        .guards_status = true,
    };
    return kube_forward(r, &to);
}

/* --- exec and attach --- */

static struct val *exec_options(struct kube_request *r)
{
    struct arena *a = r->arena;
    struct val *options = val_new_map(a);
    for (size_t i = 0; i < ARRAY_LEN(switches); i++) {
        if (kube_param_bool(r, switches[i].option)) {
            val_set_bool(a, options, switches[i].option, true);
        }
    }
    if (val_str(r->query, "container")[0] != '\0') {
        val_set_str(a, options, "container", val_str(r->query, "container"));
    }
    VAL_EACH (param, r->query) {
        if (str_eq(param->key, "command") && str_eq(r->subresource->name, "exec")) {
            val_append_str(a, options, "command", param->string);
        }
    }
    return options;
}

static const char *exec_query(struct arena *a, const struct val *options)
{
    struct bytes query = {0};
    VAL_EACH (word, val_at(options, "command")) {
        url_query_add(&query, "command", word->string);
    }
    for (size_t i = 0; i < ARRAY_LEN(switches); i++) {
        if (val_bool(options, switches[i].option)) {
            url_query_add(&query, switches[i].for_kubelet, "1");
        }
    }
    return str_take_bytes(a, &query);
}

struct kube_status *connect_exec(struct kube_request *r)
{
    struct val *options = exec_options(r);
    struct fetch_request call = {0};
    struct kube_status *failure = admit(r, options);
    if (failure == NULL) {
        failure = locate(r, r->subresource->name, val_str(options, "container"),
                         exec_query(r->arena, options), &call);
    }
    if (failure != NULL) {
        return failure;
    }
    return offers(r, CHANNELS_PROTOCOL) ? connect_channels(r, call, options)
                                        : pass_through(r, call);
}

/* --- portforward --- */

static struct kube_status *read_ports(struct kube_request *r, struct val *options)
{
    struct arena *a = r->arena;
    VAL_EACH (param, r->query) {
        const char **parts = str_split(a, str_eq(param->key, "ports") ? param->string : "", ',');
        for (; *parts != NULL; parts++) {
            int64_t port = 0;
            if (!str_to_int(*parts, &port) || port < 0 || port > UINT16_MAX) {
                return kube_bad_request(a, "cannot convert to []int32: invalid port %s",
                                        str_quote(a, *parts));
            }
            val_append(a, options, "ports", val_new_int(a, port));
        }
    }
    return NULL;
}

static const char *ports_query(struct arena *a, const struct val *options)
{
    struct bytes query = {0};
    VAL_EACH (port, val_at(options, "ports")) {
        bytes_printf(&query, "%s%" PRId64, query.len == 0 ? "port=" : "%2C", port->integer);
    }
    return str_take_bytes(a, &query);
}

static struct kube_status *begin_tunnel(struct relay *relay, int status, struct slice fields)
{
    (void)fields;
    return status == 101 ? relay_begin_socket(relay, TUNNEL_PROTOCOL) : NULL;
}

static struct kube_status *tunnel(struct kube_request *r, struct fetch_request call)
{
    static const struct relay_mode mode = {.begin = begin_tunnel, .failure = relay_upgrade_failure};
    struct relay *relay = xarena_alloc(r->arena, sizeof(*relay));
    *relay = (struct relay){.mode = &mode, .request = r};
    call.method = "POST";
    call.headers = SPDY_UPGRADE_LINES "X-Stream-Protocol-Version: " PORT_FORWARD_PROTOCOL "\r\n";
    call.repeatable = true;
    return relay_start(relay, connect_kubelet_client(r->server->connect, false), call);
}

struct kube_status *connect_port_forward(struct kube_request *r)
{
    struct val *options = val_new_map(r->arena);
    struct fetch_request call = {0};
    struct kube_status *failure = read_ports(r, options);
    if (failure == NULL) {
        failure = admit(r, options);
    }
    if (failure == NULL) {
        failure = locate(r, "portForward", NULL, ports_query(r->arena, options), &call);
    }
    if (failure != NULL) {
        return failure;
    }
    return offers(r, TUNNEL_PROTOCOL) ? tunnel(r, call) : pass_through(r, call);
}
