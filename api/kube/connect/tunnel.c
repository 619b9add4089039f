/* tunnel.c - a call gets one end of a socket pair, and the other end is joined to a spare. */
#include "api/kube/connect/tunnel.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/fetch/raw.h"
#include "api/kube/connect/internal.h"
#include "api/kube/request/reply.h"
#include "api/kube/webhook/webhook.h"
#include "base/mem.h"

/* In the arena of its request. */
struct tunnel {
    TAILQ_ENTRY(tunnel) link; /* of a spare */
    struct tunnel_node *node;
    struct kube_request *r;  /* held */
    struct raw_socket *call; /* owned; NULL: a spare */
};

struct waiting_call {
    STAILQ_ENTRY(waiting_call) link;
    int fd;
};

/* It exists while it has a tunnel or expects a spare. */
struct tunnel_node {
    struct kube_tunnels *owner;
    TAILQ_HEAD(spare_list, tunnel) spares; /* the newest first */
    STAILQ_HEAD(, waiting_call) waiting;   /* owned */
    unsigned n_spares, n_calls;
    bool expects_spare; /* until `timer` */
    struct loop_timer timer;
    char name[];
};

struct kube_tunnels {
    struct kube_server *server;
    struct dict nodes; /* name -> struct tunnel_node, owned */
    struct gauge *n_nodes;
};

/* --- nodes --- */

static int take_waiting(struct tunnel_node *node)
{
    struct waiting_call *call = STAILQ_FIRST(&node->waiting);
    int fd = call->fd;
    STAILQ_REMOVE_HEAD(&node->waiting, link);
    free(call);
    return fd;
}

static void stop_expecting(struct tunnel_node *node)
{
    node->expects_spare = false;
    loop_timer_clear(node->owner->server->loop, &node->timer);
    while (!STAILQ_EMPTY(&node->waiting)) {
        (void)close(take_waiting(node));
        node->n_calls--;
    }
}

static void free_if_unused(struct tunnel_node *node)
{
    if (node->n_spares == 0 && node->n_calls == 0 && !node->expects_spare) {
        dict_remove(&node->owner->nodes, slice_str(node->name));
        gauge_add(node->owner->n_nodes, -1);
        free(node);
    }
}

static void on_wait_over(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    struct tunnel_node *node = CONTAINER_OF(timer, struct tunnel_node, timer);
    stop_expecting(node);
    free_if_unused(node);
}

static struct tunnel_node *node_of(struct kube_tunnels *tunnels, const char *name)
{
    struct tunnel_node *node =
        dict_ensure(&tunnels->nodes, slice_str(name), offsetof(struct tunnel_node, name));
    if (node->owner == NULL) {
        node->owner = tunnels;
        node->timer.fire = on_wait_over;
        TAILQ_INIT(&node->spares);
        STAILQ_INIT(&node->waiting);
        gauge_add(tunnels->n_nodes, 1);
    }
    return node;
}

static void remove_spare(struct tunnel *t)
{
    struct tunnel_node *node = t->node;
    struct loop *loop = node->owner->server->loop;
    TAILQ_REMOVE(&node->spares, t, link);
    node->n_spares--;
    node->expects_spare = true;
    loop_timer_set(loop, &node->timer, loop_now_ms(loop) + TUNNEL_WAIT_MS);
}

/* --- one tunnel --- */

/* With `is_orderly`, each side still gets what the other one has sent. */
static void end(struct tunnel *t, bool is_orderly)
{
    struct kube_request *r = t->r;
    r->revoke = NULL;
    if (t->call == NULL) {
        remove_spare(t);
    } else {
        t->node->n_calls--;
    }
    if (is_orderly) {
        raw_finish(&t->call, r->server->tasks);
        http_stream_end(r->exchange);
    } else {
        raw_close(&t->call);
        http_exchange_kill(r->exchange);
    }
    free_if_unused(t->node);
    kube_request_release(&r);
}

static void on_end(void *arg)
{
    end(arg, true);
}

static void on_drain(void *arg)
{
    end(arg, false);
}

static void on_revoked(void *arg, const struct kube_status *refusal)
{
    (void)refusal;
    end(arg, false);
}

static void pace(void *arg)
{
    struct tunnel *t = arg;
    if (t->call != NULL) {
        raw_pause(t->call, http_stream_queued(t->r->exchange) > RAW_QUEUE_BYTES);
        http_body_pause(t->r->exchange, raw_unsent(t->call) > RAW_QUEUE_BYTES);
    }
}

static void on_call_bytes(void *arg, struct slice piece)
{
    struct tunnel *t = arg;
    http_stream_send(t->r->exchange, piece);
    pace(t);
}

/* In TLS the caller speaks first, so a spare has nothing to say. */
static void on_node_bytes(void *arg, struct slice piece)
{
    struct tunnel *t = arg;
    if (t->call == NULL) {
        end(t, false);
        return;
    }
    raw_send(t->call, piece);
    pace(t);
}

static void join_waiting(struct tunnel_node *node)
{
    static const struct raw_callbacks callbacks = {on_call_bytes, pace, on_end};
    struct tunnel *t = TAILQ_FIRST(&node->spares);
    if (t != NULL && !STAILQ_EMPTY(&node->waiting)) {
        remove_spare(t);
        t->call = raw_open(node->owner->server->loop, take_waiting(node), &callbacks, t);
    }
}

static int open_call(void *arg, const char *name)
{
    struct kube_tunnels *tunnels = arg;
    struct tunnel_node *node = dict_get(&tunnels->nodes, slice_str(name));
    if (node == NULL || (node->n_spares == 0 && !node->expects_spare)) {
        return -ENOTCONN;
    }
    if (node->n_calls == TUNNEL_CALLS_MAX) {
        return -EBUSY;
    }
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) != 0) {
        return -errno;
    }
    struct waiting_call *call = xalloc(sizeof(*call));
    call->fd = ends[1];
    STAILQ_INSERT_TAIL(&node->waiting, call, link);
    node->n_calls++;
    join_waiting(node);
    return ends[0];
}

/* --- public --- */

struct kube_tunnels *kube_tunnels_create(struct kube_server *server)
{
    struct kube_tunnels *tunnels = xcalloc(1, sizeof(*tunnels));
    tunnels->server = server;
    tunnels->n_nodes = metrics_gauge(server->metrics, "pintle_apiserver_tunneled_nodes",
                                     "Nodes whose kubelet is called through a tunnel.", NULL);
    return tunnels;
}

void kube_tunnels_destroy(struct kube_tunnels **tunnels)
{
    if (*tunnels == NULL) {
        return;
    }
    DICT_EACH_VALUE (struct tunnel_node, node, &(*tunnels)->nodes) {
        stop_expecting(node);
    }
    dict_clear(&(*tunnels)->nodes, free);
    free(*tunnels);
    *tunnels = NULL;
}

static bool comes_from(const struct kube_request *r, const char *address)
{
    char remote[HTTP_REMOTE_BYTES];
    struct fetch_address source;
    struct ip seen;
    struct ip stated;
    http_exchange_remote(r->exchange, remote);
    return fetch_address_parse(slice_str(remote), 0, &source) &&
           ip_parse(slice_str(source.host), &seen) && ip_parse(slice_str(address), &stated) &&
           ip_cmp(&seen, &stated) == 0;
}

/* A node that has restarted or moved leaves a spare behind, which would swallow a call. */
static void end_stale_spare(struct tunnel_node *node, const char *via)
{
    struct tunnel *stale =
        node->n_spares == TUNNEL_SPARES_MAX ? TAILQ_LAST(&node->spares, spare_list) : NULL;
    struct tunnel *t;
    TAILQ_FOREACH(t, &node->spares, link)
    {
        stale = str_eq(str_or(kube_param(t->r, "via"), ""), via) ? t : stale;
    }
    if (stale != NULL) {
        end(stale, false);
    }
}

static void decline(struct kube_request *r, struct tunnel_node *known)
{
    if (known != NULL) {
        end_stale_spare(known, str_or(kube_param(r, "via"), ""));
    }
    if (known != NULL && known->n_spares == 0) {
        stop_expecting(known);
        free_if_unused(known);
    }
    kube_reply_bytes(r, 204, NULL, slice_str(""));
}

struct kube_status *kube_tunnel_accept(struct kube_request *r, const char *node)
{
    struct kube_tunnels *tunnels = r->server->connect->tunnels;
    struct tunnel_node *known = dict_get(&tunnels->nodes, slice_str(node));
    if (!r->upgrade || http_exchange_gone(r->exchange)) {
        return kube_bad_request(r->arena, "Upgrade request required");
    }
    if (comes_from(r, str_or(kube_param(r, "address"), "")) ||
        kube_webhooks_cluster_proxy(r->server->webhooks) != NULL) {
        decline(r, known);
        return NULL;
    }
    if (known == NULL && tunnels->nodes.n == TUNNEL_NODES_MAX) {
        return kube_fail(r->arena, 429, "TooManyRequests", "too many nodes have tunnels");
    }
    struct tunnel *t = xarena_alloc(r->arena, sizeof(*t));
    *t = (struct tunnel){.node = node_of(tunnels, node), .r = r};
    end_stale_spare(t->node, str_or(kube_param(r, "via"), ""));
    TAILQ_INSERT_HEAD(&t->node->spares, t, link);
    t->node->n_spares++;
    kube_request_hold(r);
    r->code = 101;
    r->revoke = on_revoked;
    r->revoke_arg = t;
    http_upgrade(r->exchange, TUNNEL_UPGRADE_LINES, on_node_bytes, t);
    http_upgrade_be_patient(r->exchange);
    http_exchange_on_gone(r->exchange, on_end, t);
    http_exchange_on_drain(r->exchange, on_drain, t);
    http_stream_on_written(r->exchange, pace, t);
    join_waiting(t->node);
    return NULL;
}

const struct fetch_proxy *kube_tunnel_to(struct kube_tunnels *tunnels, struct arena *a,
                                         const char *node)
{
    const struct tunnel_node *known = dict_get(&tunnels->nodes, slice_str(node));
    if (known == NULL || (known->n_spares == 0 && !known->expects_spare)) {
        return NULL;
    }
    struct fetch_proxy *proxy = xarena_calloc(a, 1, sizeof(*proxy));
    proxy->open = open_call;
    proxy->open_arg = tunnels;
    (void)snprintf(proxy->address.host, sizeof(proxy->address.host), "%s", node);
    return proxy;
}
