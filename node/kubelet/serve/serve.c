/* serve.c - routes, and the small handlers. */
#include <stdlib.h>

#include "api/kube/identity/certificate.h"
#include "api/kube/object/json.h"
#include "base/mem.h"
#include "base/url_escape.h"
#include "controllers/client/plain_port.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/serve/visit.h"

#define NOT_FOUND "404 page not found\n"
#define QUEUE_BYTES_MAX ((size_t)256 << 10) /* of a stream; over: its handler waits */

void visit_reply(struct node_visit *v, int status, const char *fmt, ...)
{
    const char *text = NULL;
    STR_FORMAT_ARGUMENTS(text, v->arena, fmt);
    http_respond(v->exchange, status, "text/plain; charset=utf-8",
                 "X-Content-Type-Options: nosniff\r\n", slice_str(text));
}

void visit_stir(void *visit)
{
    struct node_visit *v = visit;
    v->stirred = true;
    task_wake(v->task);
}

bool visit_pause(struct node_visit *v, uint64_t timeout_ms)
{
    bool goes_on =
        !http_exchange_gone(v->exchange) && task_sleep_unless(v->task, &v->stirred, timeout_ms);
    v->stirred = false;
    return goes_on && !http_exchange_gone(v->exchange);
}

void visit_begin_text(struct node_visit *v)
{
    http_stream_begin(v->exchange, 200, "text/plain; charset=utf-8",
                      "X-Content-Type-Options: nosniff\r\n");
    http_stream_on_written(v->exchange, visit_stir, v);
}

bool visit_send(struct node_visit *v, struct slice piece, uint64_t end_ms)
{
    http_stream_send(v->exchange, piece);
    task_yield(v->task);
    for (uint64_t now_ms;
         (now_ms = loop_now_ms(v->kubelet->loop)) < end_ms && !http_exchange_gone(v->exchange);) {
        if (http_stream_queued(v->exchange) <= QUEUE_BYTES_MAX) {
            return true;
        }
        if (!visit_pause(v, end_ms == UINT64_MAX ? UINT64_MAX : end_ms - now_ms)) {
            break;
        }
    }
    return false;
}

bool visit_find_pod(struct node_visit *v, size_t n_behind, struct pod_view *pod)
{
    bool has_uid = v->n_parts == 3 + n_behind;
    if (!has_uid && v->n_parts != 2 + n_behind) {
        visit_reply(v, 404, NOT_FOUND);
        return false;
    }
    if (!pods_find(v->kubelet, v->parts[0], v->parts[1], pod) ||
        (has_uid && !str_in(v->parts[2], STRINGS(meta_uid(pod->object), pod->mirror_uid)))) {
        visit_reply(v, 404, "pod %s does not exist", str_quote(v->arena, v->parts[1]));
        return false;
    }
    return true;
}

static void visit_health(struct node_visit *v)
{
    visit_reply(v, 200, "ok"); /* every part runs on the loop that has just answered */
}

static void visit_config(struct node_visit *v)
{
    struct arena *a = v->arena;
    struct val *config = val_clone(a, v->kubelet->settings->config);
    VAL_EACH (header, val_get(config, "staticPodURLHeader")) {
        val_assign(header, val_new_list(a));
        val_push(header, val_new_str(a, "<masked>"));
    }
    const char *json = str_printf(a, "{\"kubeletconfig\":%s}", kube_json_text(a, config));
    http_respond(v->exchange, 200, "application/json", NULL, slice_str(json));
}

static struct val *as_running(struct arena *a, const struct pod_view *view)
{
    struct val *pod = val_new_map(a);
    val_carry_all(a, pod, view->object,
                  STRINGS("metadata.name", "metadata.namespace", "metadata.uid"));
    LINKED_EACH (run, view->seen.containers) {
        if (run->state == CRI_RUNNING) {
            struct val *container = val_append_map(a, pod, "spec.containers");
            val_set_str(a, container, "name", run->name);
            val_set_str(a, container, "image", run->image);
        }
    }
    return val_has(pod, "spec") ? pod : NULL;
}

static void visit_pods(struct node_visit *v)
{
    struct arena *a = v->arena;
    struct pod_views views = pods_list(v->kubelet, a);
    struct bytes json = {0};
    size_t n = 0;
    bytes_add_str(&json, "{\"kind\":\"PodList\",\"apiVersion\":\"v1\",\"metadata\":{},\"items\":");
    for (size_t i = 0; i < views.n; i++) {
        const struct val *pod =
            (str_starts(v->path, "/pods") ? pod_view_with_status : as_running)(a, &views.items[i]);
        if (pod != NULL) {
            bytes_add_str(&json, n++ == 0 ? "[" : ",");
            kube_json_write_typed(&json, pod, KUBE_RESOURCE(pods)->type);
        }
    }
    bytes_add_str(&json, n == 0 ? "null}\n" : "]}\n");
    http_respond(v->exchange, 200, "application/json", NULL, bytes_slice(&json));
    bytes_deinit(&json);
}

static void visit_nothing(struct node_visit *v)
{
    visit_reply(v, 404, NOT_FOUND);
}

/* A route that takes POST acts on a container, and needs the verb "create" even for a GET. */
static const struct route {
    const char *path; /* with a final slash: a prefix */
    const char *methods;
    const char *subresources;
    enum node_port widest; /* routes of the secure port alone are the debugging handlers */
    visit_fn *handle;
} routes[] = {
    {"/healthz", "GET", "healthz proxy", NODE_PORT_HEALTH, visit_health},
    {"/healthz/ping", "GET", "healthz proxy", NODE_PORT_HEALTH, visit_health},
    {"/healthz/log", "GET", "healthz proxy", NODE_PORT_HEALTH, visit_health},
    {"/healthz/syncloop", "GET", "healthz proxy", NODE_PORT_HEALTH, visit_health},
    {"/pods", "GET", "pods proxy", NODE_PORT_READ_ONLY, visit_pods},
    {"/stats/summary", "GET", "stats", NODE_PORT_READ_ONLY, visit_summary},
    {"/metrics", "GET", "metrics", NODE_PORT_READ_ONLY, visit_metrics},
    {"/metrics/resource", "GET", "metrics", NODE_PORT_READ_ONLY, visit_resource_metrics},
    {"/metrics/cadvisor", "GET", "metrics", NODE_PORT_READ_ONLY, visit_cadvisor_metrics},
    {"/metrics/probes", "GET", "metrics", NODE_PORT_READ_ONLY, visit_probe_metrics},
    {"/metrics/slis", "GET", "metrics", NODE_PORT_READ_ONLY, visit_health_metrics},
    {"/metrics/proxy", "GET", "metrics", NODE_PORT_READ_ONLY, visit_proxy_metrics},
    {"/metrics/dns", "GET", "metrics", NODE_PORT_READ_ONLY, visit_dns_metrics},
    {"/configz", "GET", "configz proxy", NODE_PORT_SECURE, visit_config},
    {"/runningpods", "GET", "pods proxy", NODE_PORT_SECURE, visit_pods},
    {"/logs/", "GET", "log", NODE_PORT_SECURE, visit_system_logs},
    {"/containerLogs/", "GET", "proxy", NODE_PORT_SECURE, visit_container_logs},
    {"/exec/", "GET,POST", "proxy", NODE_PORT_SECURE, visit_exec},
    {"/attach/", "GET,POST", "proxy", NODE_PORT_SECURE, visit_attach},
    {"/portForward/", "GET,POST", "proxy", NODE_PORT_SECURE, visit_port_forward},
    {"/run/", "POST", "proxy", NODE_PORT_SECURE, visit_run},
};
static const struct route no_route = {"", "GET", "proxy", NODE_PORT_HEALTH, visit_nothing};

static const struct route *route_of(const struct node_visit *v)
{
    for (const struct route *r = routes; r < routes + ARRAY_LEN(routes); r++) {
        if (v->port <= r->widest && str_starts(v->path, r->path) &&
            (str_ends(r->path, "/") || str_in(v->path + strlen(r->path), STRINGS("", "/")))) {
            return r;
        }
    }
    return &no_route;
}

static void dispatch(struct node_visit *v)
{
    const struct route *route = route_of(v);
    const char *verb = http_list_has(route->methods, "POST") ? "create" : "get";
    if (v->port == NODE_PORT_SECURE && !visit_is_admitted(v, verb, route->subresources)) {
        return;
    }
    v->parts = str_split(v->arena, v->path + strlen(route->path), '/');
    while (v->parts[v->n_parts] != NULL) {
        v->n_parts++;
    }
    if (route->widest == NODE_PORT_SECURE &&
        !val_bool(v->kubelet->settings->config, "enableDebuggingHandlers")) {
        visit_reply(v, 405, "Debug endpoints are disabled.\n");
    } else if (route != &no_route && !http_list_has(route->methods, v->method)) {
        http_respond(v->exchange, 405, "text/plain; charset=utf-8",
                     str_printf(v->arena, "Allow: %s\r\n", route->methods),
                     slice_str("405: Method Not Allowed"));
    } else {
        route->handle(v);
    }
}

static void run_visit(struct task *task, void *arg)
{
    (void)task;
    struct node_visit *v = arg;
    struct arena *a = v->arena;
    dispatch(v);
    v->server->n_visits--;
    arena_destroy(&a);
}

static void on_request(void *arg, struct http_exchange *exchange,
                       const struct http_request *request)
{
    const struct node_door *door = arg;
    if (door->server->n_visits == NODE_REQUESTS_MAX) {
        plain_port_text(exchange, 429, "Too many requests, please try again later.\n");
        return;
    }
    struct arena *a = xarena_create(0);
    struct node_visit *v = xarena_alloc(a, sizeof(*v));
    struct slice path;
    *v = (struct node_visit){
        .server = door->server,
        .kubelet = door->server->kubelet,
        .arena = a,
        .port = door->port,
        .exchange = exchange,
        .method = str_copy(a, request->method),
        .path = url_unescape(a, slice_str(request->path), URL_PATH, &path) ? (const char *)path.data
                                                                           : "",
        .fields = slice_of(str_of_slice(a, request->fields), request->fields.len),
        .upgrade = request->upgrade,
        .query = val_new_map(a),
    };
    const char *query = request->query;
    for (struct url_param param; url_query_next(a, &query, &param);) {
        val_add(v->query, (const char *)param.key.data, val_new_slice(a, param.value));
    }
    v->server->n_visits++;
    v->task = task_start(v->kubelet->tasks, run_visit, v);
    http_exchange_on_gone(exchange, visit_stir, v);
}

enum err node_server_create(struct kubelet *k, struct node_server **out, struct err_ctx *ec)
{
    struct node_server *server = xcalloc(1, sizeof(*server));
    const char *ca_file = val_str(k->settings->config, "authentication.x509.clientCAFile");
    server->kubelet = k;
    /* A runtime signs its own certificate, and names the address over its trusted socket. */
    enum err e = fetch_client_create(k->loop, &(struct fetch_config){.insecure = true},
                                     &server->streams, ec);
    if (e == OK && ca_file[0] != '\0') {
        e = client_authority_open(ca_file, &server->authority, ec);
    }
    if (e != OK) {
        node_server_destroy(&server);
        return e;
    }
    *out = server;
    return OK;
}

void node_server_destroy(struct node_server **server)
{
    struct node_server *s = *server;
    *server = NULL;
    if (s != NULL) {
        fetch_client_destroy(&s->streams);
        client_authority_close(&s->authority);
        credential_cache_deinit(&s->tokens.answers);
        credential_cache_deinit(&s->permissions.answers);
        free(s);
    }
}

struct http_handler node_server_handler(struct node_server *server, enum node_port port)
{
    server->doors[port] = (struct node_door){.server = server, .port = port};
    return (struct http_handler){.handle = on_request, .arg = &server->doors[port]};
}
