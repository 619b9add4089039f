/* name_server.c - see name_server.h. */
#include "cluster/system/name_server.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/node_address.h"
#include "api/task/child.h"
#include "api/task/periodic.h"
#include "base/files.h"
#include "base/metrics_guest.h"
#include "base/string_list.h"
#include "cluster/host/act/child_watch.h"
#include "cluster/host/act/datadir.h"
#include "cluster/settings/act/shared.h"
#include "cluster/system/broker.h"
#include "controllers/client/plain_port.h"
#include "controllers/client/relay.h"
#include "node/kubelet/cluster/follow.h"
#include "node/proxy/loopback_relay.h"
#include "node/proxy/proxy.h"

#define NOTE "node/dns-as-root"
#define FOREVER_MS (UINT64_C(1) << 48)
#define PAUSE_FIRST_MS 50u
#define PAUSE_MAX_MS 5000u
#define STEADY_MS 60000u /* a child that has run this long is started again at once */
#define STOP_MS 60000u   /* longer than any sensible `lameduck` delay; then the child is killed */

struct name_server {
    struct name_server_config config;
    struct arena *arena; /* owned */
    const char *token;
    struct http_server *port;
    /* Owned; -1: none. The same socket is passed to each new child, so its port and the proxy's
     * rules for it need not change. */
    int relay_socket;
    struct service_proxy *proxy;  /* may be NULL */
    const struct follower *nodes; /* may be NULL */
    struct follower *own_nodes;   /* owned; may be NULL */
    struct task *keeper;          /* the task that restarts the child; NULL once it has ended */
    pid_t pid;                    /* 0: no child runs */
    struct child_watch *watch;    /* owned */
    bool has_started, is_stopping, has_ended;
    const char *error;       /* of the first start */
    const char *root_reason; /* why the child has to stay root; NULL: it decides itself */
};

static const char *const *const node_paths = CACHE_KEEP("status.addresses");

/* The API paths that the child may read. Pod specs may hold passwords, so pods are allowed only
 * with an operator's own Corefile, the only kind that can need them. */
static bool may_read(const struct name_server *s, const char *path)
{
    return str_in(path, STRINGS("/api/v1/services", "/api/v1/namespaces",
                                "/apis/discovery.k8s.io/v1/endpointslices",
                                s->config.corefile != NULL ? "/api/v1/pods" : NULL));
}

static void answer_nodes(const struct name_server *s, struct http_exchange *x, const char *query)
{
    struct arena *a = xarena_create(0);
    struct val *answer = val_new_map(a);
    int64_t known = 0;
    int64_t revision = follower_is_loaded(s->nodes) ? follower_revision(s->nodes) : 0;
    val_set_int(a, answer, "revision", revision);
    if (revision == 0) {
        val_add(answer, "nodes", val_new(a, VAL_NULL));
    } else if (!str_to_int(query, &known) || known != revision) {
        struct val *nodes = val_add(answer, "nodes", val_new_map(a));
        OBJECTS_EACH (node, follower_list(s->nodes, a, "")) {
            const struct node_addresses found = node_addresses_of(node);
            struct val *list = val_add(nodes, meta_name(node), val_new_list(a));
            for (size_t i = 0; i < ARRAY_LEN(found.of); i++) {
                if (found.of[i].len != 0) {
                    val_push(list, val_new_str(a, ip_text(a, &found.of[i])));
                }
            }
        }
    }
    http_respond(x, 200, "application/json", NULL, slice_str(kube_json_text(a, answer)));
    arena_destroy(&a);
}

static void handle(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct name_server *s = arg;
    struct slice token = slice_str(r->authorization);
    bool is_child = str_skip(&token, "Bearer ") && token.len == strlen(s->token) &&
                    CRYPTO_memcmp(token.data, s->token, token.len) == 0;
    if (is_child && str_eq(r->path, DNS_CUSTOM_PATH)) {
        dns_custom_answer(s->config.custom, x, r->body);
    } else if (is_child && s->config.names_nodes && str_eq(r->path, NAME_SERVER_NODES_PATH)) {
        answer_nodes(s, x, r->query);
    } else if (is_child && str_eq(r->method, "GET") && may_read(s, r->path)) {
        kube_relay(s->config.client, x, r);
    } else if (!is_child || !service_proxy_answer(s->proxy, x, r)) {
        plain_port_text(x, 403, "forbidden\n");
    }
}

static void note_root(struct arena *a, const struct host *host, struct slice reason)
{
    const char *error = reason.len > 0 && datadir_has(a, host, DATADIR_HOST)
                            ? datadir_update(a, host, NOTE, reason)
                            : datadir_remove(a, host, NOTE);
    if (error != NULL) {
        log_warn(host->log, "cannot note the DNS server's user", F_STR("error", error));
    }
}

/* Takes the child's report of its start. Once one has succeeded, later ones are ignored. The first
 * comes before the child has read any query, so it cannot come from a child that an attacker has
 * taken over. */
static void take_start(struct name_server *s, struct broker_call *call)
{
    int64_t port = 0;
    if (s->has_started) {
        return;
    }
    if (!str_to_int(call->request.name, &port) || port <= 0 || port > UINT16_MAX) {
        s->error = str_of_slice(s->arena, call->request.data);
        return;
    }
    note_root(call->arena, s->config.host, call->request.data);
    s->config.port = (uint16_t)port;
    s->has_started = true;
    task_wake(s->config.host->task);
}

static void take_metrics(struct name_server *s, struct broker_call *call)
{
    struct bytes text = {0};
    STRINGS_EACH (line,
                  str_split(call->arena, str_of_slice(call->arena, call->request.data), '\n')) {
        if (str_starts(*line, "coredns_") || str_starts(*line, "# HELP coredns_") ||
            str_starts(*line, "# TYPE coredns_")) {
            bytes_printf(&text, "%s\n", *line);
        }
    }
    metrics_show_guest(s->config.metrics, bytes_slice(&text), loop_now_ms(s->config.host->loop));
    bytes_deinit(&text);
}

static bool may_bind(const struct name_server *s, struct arena *a, uint16_t port)
{
    const struct name_server_config *c = &s->config;
    return port != 0 && (c->corefile != NULL || port == NAME_SERVER_PORT || port == c->port ||
                         service_proxy_has_check(s->proxy, port) ||
                         str_ends(str_or(c->healthz_address, ""), str_printf(a, ":%u", port)));
}

static int answer(void *arg, struct broker_call *call)
{
    struct name_server *s = arg;
    if (call->request.operation == BROKER_STARTED) {
        take_start(s, call);
    } else if (call->request.operation == BROKER_METRICS) {
        take_metrics(s, call);
    } else {
        return may_bind(s, call->arena, broker_port_of(&call->request))
                   ? broker_do_bind(&call->request)
                   : EACCES;
    }
    return 0;
}

static int spawn(struct name_server *s, struct arena *a, int input)
{
    const struct name_server_config *c = &s->config;
    const char *const rows[][2] = {
        {"end-with", str_printf(a, "%d", getpid())},
        {"node-url", str_printf(a, "http://127.0.0.1:%u", http_server_port(s->port, 0))},
        {"corefile", c->corefile},
        {"domain", c->domain},
        {"resolv-conf", c->resolv_conf},
        {"ipv6", c->has_ipv6 ? "true" : NULL},
        {"port", c->port != 0 ? str_printf(a, "%u", c->port) : NULL},
        {"metrics", c->serves_metrics ? "true" : NULL},
        {"healthz-address", c->healthz_address},
        {"as-root", s->root_reason},
    };
    const char *const *words = STRINGS("pintle-kube", NAME_SERVER_COMMAND);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (rows[i][1] != NULL) {
            words = string_list_with(a, words, str_printf(a, "--%s=%s", rows[i][0], rows[i][1]));
        }
    }
    words = string_list_concat(a, words, c->host->config.log_flags);
    char room[PATH_MAX];
    const struct task_launch launch = {task_own_program(room),
                                       words,
                                       STRINGS(str_printf(a, NAME_SERVER_TOKEN "=%s", s->token)),
                                       .input = input,
                                       .shared = {s->relay_socket},
                                       .n_shared = s->relay_socket >= 0};
    return child_watch_spawn(s->watch, launch, &s->pid);
}

/* Runs one child until it exits, and returns a message that says how it ended. */
static const char *run_child(struct name_server *s, struct task *task, struct arena *a)
{
    const struct host *host = s->config.host;
    int input = -1;
    struct broker *broker = broker_open(host->loop, host->tasks, answer, s, &input);
    int error = broker != NULL ? spawn(s, a, input) : errno;
    file_close(input);
    int status = error == 0 ? task_reap(task, s->pid, FOREVER_MS) : 0;
    s->pid = 0;
    child_watch_release(s->watch);
    if (s->has_started && !s->is_stopping && !*host->stopping) {
        /* The result is ignored, because the child is restarted even if it keeps failing. */
        (void)child_watch_note_end(s->watch, status);
    }
    broker_close(task, &broker);
    return error != 0 ? str_printf(a, "cannot start the DNS server: %s", strerror(error))
                      : str_printf(a, "the DNS server has ended with the wait status %d", status);
}

/* Runs the child again and again. If the first start fails with an operator's Corefile, it is tried
 * once more as root before the node gives up, because dns_user.c cannot foresee all that a Corefile
 * needs. */
static void keep(struct task *task, void *arg)
{
    struct name_server *s = arg;
    const struct host *host = s->config.host;
    bool tries_spare =
        s->config.prefers_spare_port && s->config.port == 0 && s->config.corefile == NULL;
    s->config.port = tries_spare ? NAME_SERVER_SPARE_PORT : s->config.port;
    for (uint64_t pause_ms = 0; !s->is_stopping;) {
        struct arena *a = xarena_create(0);
        uint64_t began_ms = loop_now_ms(host->loop);
        s->error = NULL;
        const char *ending = run_child(s, task, a);
        if (!s->has_started && s->error == NULL && dns_custom_note_crash(s->config.custom)) {
            log_msg(host->log, LOG_WARN, ending); /* the next child starts without those files */
        } else if (!s->has_started && tries_spare && s->config.port != 0) {
            log_warn(host->log, "the DNS server cannot leave port 53 free",
                     F_STR("error", str_or(s->error, ending)));
            s->config.port = 0;
        } else if (!s->has_started) {
            s->error = str_copy(s->arena, str_or(s->error, ending));
            s->is_stopping = s->config.corefile == NULL || s->root_reason != NULL;
            s->root_reason = str_printf(s->arena, "--corefile fails without root: %s", s->error);
        } else if (!s->is_stopping && !*host->stopping) {
            log_msg(host->log, LOG_WARN, ending);
            dns_custom_note_crash(s->config.custom);
        }
        arena_destroy(&a);
        pause_ms = loop_now_ms(host->loop) > began_ms + STEADY_MS ? 0 : pause_ms;
        task_await_for(task, &s->is_stopping,
                       task_back_off(&pause_ms, PAUSE_FIRST_MS, PAUSE_MAX_MS));
    }
    s->keeper = NULL;
    s->has_ended = true;
    task_wake(host->task);
}

const char *name_server_start(struct name_server_config *config, struct name_server **out)
{
    const struct host *host = config->host;
    struct arena *a = xarena_create(0);
    struct name_server *s = xarena_alloc(a, sizeof(*s));
    *s = (struct name_server){.config = *config, .arena = a, .token = shared_random(a)};
    struct err_ctx ec = {{0}};
    if (plain_port_open(host->loop, STRINGS("127.0.0.1:0"), (struct http_handler){handle, s},
                        &s->port, &ec) != OK) {
        arena_destroy(&a);
        return str_copy(host->arena, ec.text);
    }
    s->relay_socket = config->relays ? loopback_relay_listen(&config->relay_port) : -1;
    if (config->relays && s->relay_socket < 0) {
        log_warn(host->log, "node ports will not answer at 127.0.0.1",
                 F_STR("error", strerror(errno)));
    }
    s->watch = child_watch_open(host, NAME_SERVER_COMMAND);
    s->keeper = task_start(host->tasks, keep, s);
    task_await_either(host->task, &s->has_started, &s->has_ended, UINT64_MAX);
    if (!s->has_started) {
        const char *error = str_copy(host->arena, s->error);
        name_server_stop(&s);
        return error;
    }
    config->port = s->config.port;
    *out = s;
    return NULL;
}

void name_server_pass_proxy(struct name_server *server, struct service_proxy *proxy)
{
    server->proxy = proxy;
}

void name_server_follow_nodes(struct name_server *server, const struct follower *nodes)
{
    const struct follower_config all = {.resource = KUBE_RESOURCE(nodes), .kept_paths = node_paths};
    if (nodes == NULL && server->config.names_nodes) {
        nodes = server->own_nodes = follower_start(server->config.client, &all);
    }
    server->nodes = nodes;
}

void name_server_stop(struct name_server **server)
{
    struct name_server *s = *server;
    struct task *task = s->config.host->task;
    *server = NULL;
    s->is_stopping = true;
    for (int signal = SIGTERM; !s->has_ended; signal = SIGKILL) {
        if (s->pid != 0) {
            /* It is our own child, so this cannot fail. */
            (void)kill(s->pid, signal);
        }
        task_wake(s->keeper);
        task_await_for(task, &s->has_ended, STOP_MS);
    }
    child_watch_close(&s->watch);
    file_close(s->relay_socket);
    plain_port_close(task, &s->port);
    follower_stop(&s->own_nodes);
    struct arena *a = s->arena;
    arena_destroy(&a);
}

const char *name_server_root_reason(struct arena *a, const struct host *host)
{
    const char *unread = NULL; /* the server is then not known to run as root */
    return (const char *)datadir_read(a, host, NOTE, &unread).data;
}
