/* streams.c - exec, attach and port-forward.
 *
 * The runtime names a URL for the stream. The client's upgrade request goes there, and after the
 * switch of protocols bytes pass through unread.
 */
#include "api/fetch/half_close.h"
#include "api/kube/object/pod.h"
#include "node/kubelet/serve/visit.h"

#define QUEUE_BYTES_MAX ((size_t)256 << 10) /* for one side; over: the other side pauses */
#define UPGRADE_TIMEOUT_MS 30000u

struct tunnel {
    struct node_visit *visit;
    struct fetch_call *call; /* NULL once it has ended */
    bool begun;
    const char *error;
};

static void balance(void *arg)
{
    const struct tunnel *t = arg;
    if (t->call != NULL && t->begun) {
        fetch_pause(t->call, http_stream_queued(t->visit->exchange) > QUEUE_BYTES_MAX);
        http_body_pause(t->visit->exchange, fetch_unsent(t->call) > QUEUE_BYTES_MAX);
    }
}

/* A runtime closes its socket while megabytes still wait there for a slow client. Its kernel would
 * answer any further byte, such as a ping, with a reset, and discard them. */
static void from_client(void *arg, struct slice piece)
{
    struct tunnel *t = arg;
    if (t->call != NULL && !fetch_server_is_closing(t->call)) {
        fetch_send(t->call, piece);
        balance(t);
    }
}

static void from_runtime(void *arg, struct slice piece)
{
    struct tunnel *t = arg;
    http_stream_send(t->visit->exchange, piece);
    balance(t);
}

/* Only the fields of the handshake pass, so the runtime sees no credentials. */
static const char *handshake_lines(struct arena *a, struct slice fields, bool upgrades)
{
    struct bytes lines = {0};
    for (struct http_field field; http_fields_next(&fields, &field);) {
        const char *name = str_lower(a, field.name);
        if (str_starts(name, "sec-websocket-") ||
            strstr(name, "-stream-protocol-version") != NULL ||
            (upgrades && str_in(name, STRINGS("connection", "upgrade", "origin")))) {
            http_lines_add(&lines, field.name, field.value);
        }
    }
    return str_take_bytes(a, &lines);
}

static void on_head(void *arg, int status, struct slice fields)
{
    struct tunnel *t = arg;
    struct http_exchange *x = t->visit->exchange;
    const char *lines = handshake_lines(t->visit->arena, fields, status == 101);
    t->begun = true;
    if (status == 101) {
        http_upgrade(x, lines, from_client, t);
        http_upgrade_be_patient(x);
    } else {
        http_stream_begin(x, status, "text/plain; charset=utf-8", lines);
    }
    http_stream_on_written(x, balance, t);
}

static void on_end(void *arg, const struct fetch_result *result)
{
    struct tunnel *t = arg;
    t->call = NULL;
    t->error = result->err != OK ? str_copy(t->visit->arena, result->error) : "";
    visit_stir(t->visit);
}

static void relay(struct node_visit *v, const struct rpc_method *method, const struct val *request)
{
    static const struct fetch_callbacks callbacks = {
        .head = on_head, .data = from_runtime, .sent = balance, .done = on_end};
    if (!v->upgrade) {
        visit_reply(v, 500, "Upgrade request required\n");
        return;
    }
    struct rpc_result result = rpc_call(v->kubelet->runtime, v->task, v->arena, method, request);
    if (result.error != NULL) {
        visit_reply(v, result.code == RPC_NOT_FOUND ? 404 : 500, "%s", result.error);
        return;
    }
    const struct fetch_request call = {
        .method = v->method,
        .url = val_str(result.reply, "url"),
        .headers = handshake_lines(v->arena, v->fields, true),
        .head_timeout_ms = UPGRADE_TIMEOUT_MS,
    };
    struct tunnel t = {.visit = v, .error = "the kubelet is stopping"};
    t.call = fetch_start(v->server->streams, &call, &callbacks, &t);
    for (bool open = true; open && t.call != NULL;) {
        open = visit_pause(v, UINT64_MAX);
    }
    fetch_wind_up(v->task, &t.call, true);
    if (t.begun) {
        http_stream_end(v->exchange);
    } else {
        visit_reply(v, 500, "error dialing backend: %s", t.error);
    }
}

/* A request that names the running container of the path; NULL after an answer. */
static struct val *container_request(struct node_visit *v, struct pod_view *pod)
{
    if (!visit_find_pod(v, 1, pod)) {
        return NULL;
    }
    const char *name = v->parts[v->n_parts - 1];
    const struct cri_item *container = cri_named(pod->seen.containers, name);
    if (!cri_is(container, CRI_RUNNING)) {
        visit_reply(v, 500, "container not found (%s)", str_quote(v->arena, name));
        return NULL;
    }
    struct val *request = val_new_map(v->arena);
    val_set_str(v->arena, request, "container_id", container->id);
    return request;
}

static void relay_terminal(struct node_visit *v, const struct rpc_method *method,
                           struct val *request, bool tty)
{
    val_set_bool(v->arena, request, "tty", tty);
    val_set_bool(v->arena, request, "stdin", val_str_is(v->query, "input", "1"));
    val_set_bool(v->arena, request, "stdout", val_str_is(v->query, "output", "1"));
    val_set_bool(v->arena, request, "stderr", val_str_is(v->query, "error", "1") && !tty);
    if (val_bool(request, "stdin") || val_bool(request, "stdout") || val_bool(request, "stderr")) {
        relay(v, method, request);
    } else {
        visit_reply(v, 400, "you must specify at least 1 of stdin, stdout, stderr");
    }
}

void visit_exec(struct node_visit *v)
{
    struct pod_view pod;
    struct val *request = container_request(v, &pod);
    if (request == NULL) {
        return;
    }
    VAL_EACH (param, v->query) {
        if (str_eq(param->key, "command")) {
            val_append_str(v->arena, request, "cmd", param->string);
        }
    }
    relay_terminal(v, &cri_exec, request, val_str_is(v->query, "tty", "1"));
}

/* Whether there is a terminal was decided when the container was made. */
void visit_attach(struct node_visit *v)
{
    struct pod_view pod;
    struct val *request = container_request(v, &pod);
    if (request == NULL) {
        return;
    }
    bool tty = false;
    POD_EACH_CONTAINER (container, pod.object) {
        tty = tty || (val_str_is(container, "name", v->parts[v->n_parts - 1]) &&
                      val_bool(container, "tty"));
    }
    relay_terminal(v, &cri_attach, request, tty);
}

void visit_port_forward(struct node_visit *v)
{
    struct arena *a = v->arena;
    struct pod_view pod;
    if (!visit_find_pod(v, 0, &pod)) {
        return;
    }
    struct val *request = val_new_map(a);
    val_set_str(a, request, "pod_sandbox_id", cri_id(pod.seen.sandboxes));
    VAL_EACH (param, v->query) {
        for (const char **text = str_split(a, str_eq(param->key, "port") ? param->string : "", ',');
             *text != NULL; text++) {
            int64_t port = 0;
            if (!str_to_int(*text, &port) || port < 1 || port > UINT16_MAX) {
                visit_reply(v, 400, "unable to parse %s as a port", str_quote(a, *text));
                return;
            }
            val_push(val_ensure(a, request, "port", VAL_LIST), val_new_int(a, port));
        }
    }
    relay(v, &cri_port_forward, request);
}

void visit_run(struct node_visit *v)
{
    struct arena *a = v->arena;
    struct pod_view pod;
    struct val *request = container_request(v, &pod);
    if (request == NULL) {
        return;
    }
    for (const char **word = str_split(a, val_str(v->query, "cmd"), ' '); *word != NULL; word++) {
        val_push(val_ensure(a, request, "cmd", VAL_LIST), val_new_str(a, *word));
    }
    struct rpc_result result = rpc_call(v->kubelet->runtime, v->task, a, &cri_exec_sync, request);
    int code = (int)val_int(result.reply, "exit_code");
    if (result.error != NULL) {
        visit_reply(v, 500, "%s", result.error);
    } else if (code != 0) {
        visit_reply(v, 500, "command '%s' exited with %d: %s", val_str(v->query, "cmd"), code,
                    val_str(result.reply, "stderr"));
    } else {
        visit_reply(v, 200, "%s%s", val_str(result.reply, "stdout"),
                    val_str(result.reply, "stderr"));
    }
}
