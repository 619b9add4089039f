/* tunnel.c - see tunnel.h. One task for each server keeps its spare open, and one task for each
 * call cleans up after it. */
#include "cluster/system/tunnel.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/fetch/raw.h"
#include "api/http/sock.h"
#include "api/kube/connect/tunnel.h"
#include "api/srv/resolve.h"
#include "base/connect.h"
#include "base/hash.h"
#include "base/ip.h"
#include "base/mem.h"
#include "cluster/host/act/call.h"
#include "node/kubelet/host/facts.h"

#define FOLLOW_MS 2000u /* how often the server in use and this node's address are checked */
#define ANSWER_MS 10000u
#define RETRY_FIRST_MS 200u
#define RETRY_MAX_MS 10000u /* while the server fails or is silent */
/* After a server has refused the request. */
#define REFUSED_RETRY_MAX_MS 300000u
#define DIRECT_RETRY_MS 600000u /* after a server has answered that it needs no tunnel */

/* One server, at one URL. Its task frees it. */
struct server_link {
    LIST_ENTRY(server_link) in_list;
    struct node_tunnels *owner;
    struct task *task;
    char *url;                      /* owned */
    char address[INET6_ADDRSTRLEN]; /* of this node, when the link was made */
    bool is_listed;                 /* the record names it */
    bool is_dropped;
    bool has_event; /* wakes the task */
    bool has_logged;
};

/* One connection to a server. While it is a spare, it belongs to the link's task. From its first
 * byte on it carries a call, and has a task of its own. */
struct carrier {
    struct node_tunnels *owner;
    struct server_link *link; /* NULL once it carries a call */
    struct task *task;
    struct fetch_call *server;  /* owned; NULL after its end */
    struct raw_socket *kubelet; /* owned */
    int status;                 /* of the server's answer */
    bool is_used, is_over;
};

/* --- a call --- */

static void tell(struct carrier *c)
{
    if (c->link != NULL) {
        c->link->has_event = true;
    }
    task_wake(c->task);
}

static void pace(void *arg)
{
    struct carrier *c = arg;
    if (c->server != NULL && c->kubelet != NULL) {
        fetch_pause(c->server, raw_unsent(c->kubelet) > RAW_QUEUE_BYTES);
        raw_pause(c->kubelet, fetch_unsent(c->server) > RAW_QUEUE_BYTES);
    }
}

static void on_over(void *arg)
{
    struct carrier *c = arg;
    c->is_over = true;
    tell(c);
}

static void on_kubelet_bytes(void *arg, struct slice piece)
{
    struct carrier *c = arg;
    if (c->server != NULL) {
        fetch_send(c->server, piece);
        pace(c);
    }
}

/* Returns a socket that is connecting to the kubelet, or -1. */
static int connect_to_kubelet(const struct node_tunnels *t)
{
    struct ip ip;
    bool is_any = !ip_parse(slice_str(t->kubelet_address), &ip) || ip_is_unspecified(&ip);
    const char *loopback = strchr(t->kubelet_address, ':') != NULL ? "::1" : "127.0.0.1";
    struct host_address to;
    return resolve_literal(is_any ? loopback : t->kubelet_address, t->kubelet_port, &to)
               ? connect_begin(&to.any, to.len).fd
               : -1;
}

static void on_server_bytes(void *arg, struct slice piece)
{
    static const struct raw_callbacks callbacks = {on_kubelet_bytes, pace, on_over};
    struct carrier *c = arg;
    if (c->status == 101 && !c->is_used) {
        int fd = connect_to_kubelet(c->owner);
        if (fd >= 0) {
            sock_tune_tcp(fd);
            c->kubelet = raw_open(c->owner->client->host->loop, fd, &callbacks, c);
        }
        c->is_used = true;
        c->is_over = fd < 0;
        tell(c);
    }
    if (c->kubelet != NULL) {
        raw_send(c->kubelet, piece);
        pace(c);
    }
}

static void on_server_head(void *arg, int status, struct slice fields)
{
    (void)fields;
    struct carrier *c = arg;
    c->status = status;
    if (status == 101 && !c->link->has_logged) {
        c->link->has_logged = true;
        log_info(c->owner->client->host->log, "a server calls this kubelet through a tunnel",
                 F_STR("url", c->link->url));
    }
}

static void on_server_done(void *arg, const struct fetch_result *result)
{
    (void)result;
    struct carrier *c = arg;
    c->server = NULL;
    on_over(c);
}

/* Waits until either side of a call has ended. The other side still gets all that was sent to it
 * before it is closed. */
static void carry(struct task *task, void *arg)
{
    struct carrier *c = arg;
    (void)task_sleep_unless(task, &c->is_over, UINT64_MAX); /* a shutdown ends the wait too */
    raw_finish(&c->kubelet, c->owner->client->host->tasks);
    fetch_wind_up(task, &c->server, true);
    c->owner->n_calls--;
    free(c);
}

/* --- a server --- */

static struct carrier *open_spare(struct server_link *link)
{
    static const struct fetch_callbacks callbacks = {
        .head = on_server_head, .data = on_server_bytes, .sent = pace, .done = on_server_done};
    const struct kube_client *client = &link->owner->client->reader;
    struct arena *a = xarena_create(0);
    const struct fetch_request request = {
        .url = str_printf(a, "%s" ROUTE_TUNNEL "?via=%" PRIx64 "&address=%s", link->url,
                          hash64(link->url, strlen(link->url)),
                          link->owner->always ? "" : link->address),
        .headers = str_printf(a, "%s" TUNNEL_UPGRADE_LINES "User-Agent: %s\r\n",
                              str_or(client->headers, ""), client->agent),
        .head_timeout_ms = ANSWER_MS,
    };
    struct carrier *c = xalloc(sizeof(*c));
    *c = (struct carrier){.owner = link->owner, .link = link, .task = link->task};
    c->server = fetch_start(client->own, &request, &callbacks, c);
    arena_destroy(&a);
    return c;
}

/* Open one spare, and wait until it is used or closed. Returns the pause before the next one. */
static uint64_t offer(struct server_link *link, uint64_t *back_off_ms)
{
    struct carrier *c = open_spare(link);
    link->has_event = false;
    /* A shutdown ends the wait too, and run_link then notices it. */
    (void)task_sleep_unless(link->task, &link->has_event, UINT64_MAX);
    int status = c->status;
    *back_off_ms = status == 101 ? 0 : *back_off_ms;
    if (c->is_used) {
        c->link = NULL;
        c->task = task_start(link->owner->client->host->tasks, carry, c);
        link->owner->n_calls++;
        return 0;
    }
    fetch_cancel(&c->server);
    free(c);
    bool is_refused = status == 403 || status == 404;
    return status == 204 ? DIRECT_RETRY_MS
                         : task_back_off(back_off_ms, RETRY_FIRST_MS,
                                         is_refused ? REFUSED_RETRY_MAX_MS : RETRY_MAX_MS);
}

static void run_link(struct task *task, void *arg)
{
    struct server_link *link = arg;
    const char *name = link->owner->client->name;
    /* Each node scales its pauses by its own factor, so that the nodes do not all reconnect at
     * once. */
    uint64_t percent = 50 + hash64(name, strlen(name)) % 51;
    uint64_t back_off_ms = 0;
    uint64_t pause_ms = 0;
    while (task_sleep_unless(task, &link->is_dropped, pause_ms * percent / 100) &&
           !link->is_dropped) {
        pause_ms = link->owner->n_calls < NODE_TUNNEL_CALLS_MAX ? offer(link, &back_off_ms)
                                                                : RETRY_FIRST_MS;
    }
    LIST_REMOVE(link, in_list);
    free(link->url);
    free(link);
}

/* --- the set of servers --- */

static void drop(struct server_link *link)
{
    link->is_dropped = link->has_event = true;
    task_wake(link->task);
}

static struct server_link *ensure_link(struct node_tunnels *t, const char *url)
{
    struct server_link *link;
    LIST_FOREACH (link, &t->links, in_list) {
        if (!link->is_dropped && str_eq(link->url, url)) {
            return link;
        }
    }
    link = xcalloc(1, sizeof(*link));
    link->owner = t;
    link->url = xstrdup(url);
    memcpy(link->address, t->facts->ip_texts[0], sizeof(link->address));
    link->task = task_start(t->client->host->tasks, run_link, link);
    LIST_INSERT_HEAD(&t->links, link, in_list);
    return link;
}

/* Keeps a link to each server of the record except this host's own, which dials its kubelet
 * directly. */
static void on_record(struct node_observer *observer, const struct cluster_record *record)
{
    struct node_tunnels *t = CONTAINER_OF(observer, struct node_tunnels, observer);
    struct server_link *link;
    LIST_FOREACH (link, &t->links, in_list) {
        link->is_listed = false;
    }
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        const struct server_entry *server = &record->servers[i];
        if (server->url[0] != '\0' && !str_eq(server->name, t->client->name)) {
            ensure_link(t, server->url)->is_listed = true;
        }
    }
}

/* Drops the links that are out of date. On a worker it also keeps a link to the URL in use, because
 * that may be the cluster's endpoint, which the record does not list as a server. */
static uint64_t follow(void *arg, struct task *task, struct arena *a)
{
    (void)task;
    (void)a;
    struct node_tunnels *t = arg;
    const struct kube_servers *servers = &t->client->servers;
    const char *in_use = t->client->role == FOLLOW_AS_WORKER ? servers->urls[servers->current] : "";
    struct server_link *link;
    LIST_FOREACH (link, &t->links, in_list) {
        if (!link->is_listed && !str_eq(link->url, in_use)) {
            drop(link);
        } else if (!link->is_dropped && !str_eq(link->address, t->facts->ip_texts[0])) {
            drop(link);
            ensure_link(t, link->url)->is_listed = link->is_listed;
        }
    }
    if (in_use[0] != '\0') {
        ensure_link(t, in_use);
    }
    return FOLLOW_MS;
}

void node_tunnels_start(struct node_tunnels *tunnels)
{
    tunnels->observer.record_changed = on_record;
    on_record(&tunnels->observer, tunnels->client->record);
    node_client_observe(tunnels->client, &tunnels->observer);
    periodic_start(&tunnels->periodic, tunnels->client->host->tasks, follow, tunnels);
}
