/* server.c - the server, its loops and its table of methods. */
#include "api/etcd/audit.h"
#include "api/etcd/caller.h"
#include "api/etcd/insight.h"
#include "api/etcd/waiter.h"

#include <stdlib.h>

#include "api/http/workers.h"
#include "base/assert.h"
#include "base/budget.h"
#include "base/mem.h"
#include "base/utf8.h"

static void on_loop_stopped(struct loop *loop, void *arg)
{
    asks_drop(arg);
    led_streams_drop(arg);
    unready_drop(arg);
    loop_timer_clear(loop, &((struct etcd_loop *)arg)->health_timer);
}

/* --- life -------------------------------------------------------------------------------------------------------- */

static const struct grpc_method *const all_tables[] = {kv_methods,      watch_methods,       lease_methods,
                                                       cluster_methods, maintenance_methods, health_methods,
                                                       lock_methods,    election_methods,    auth_methods,
                                                       insight_methods};

static void collect_methods(struct etcd_server *s)
{
    size_t n = 0;
    for (size_t t = 0; t < ARRAY_LEN(all_tables); t++) {
        for (const struct grpc_method *m = all_tables[t]; m->path != NULL; m++) {
            n++;
        }
    }
    s->methods = xcalloc(n + 1, sizeof(*s->methods));
    s->plain = xcalloc(n + 1, sizeof(const struct grpc_method *));
    size_t i = 0;
    for (size_t t = 0; t < ARRAY_LEN(all_tables); t++) {
        for (const struct grpc_method *m = all_tables[t]; m->path != NULL; m++) {
            bool one_message = m->kind == GRPC_UNARY || m->kind == GRPC_SERVER_STREAM;
            s->plain[i] = m;
            s->methods[i] = *m;
            s->methods[i].message = one_message ? caller_admit : m->message;
            s->methods[i++].service = s;
        }
    }
    s->tables[0] = s->methods;
}

struct etcd_server *etcd_server_create(const struct etcd_server_config *cfg, struct loop *const *loops, unsigned n_loops)
{
    struct etcd_server *s = xcalloc(1, sizeof(*s));
    s->cfg = *cfg;
    s->n_loops = n_loops;
    s->loops = xcalloc(n_loops, sizeof(*s->loops));
    s->ports = xcalloc(n_loops + 2u, sizeof(struct member_port *));
    for (unsigned i = 0; i < n_loops; i++) {
        struct etcd_loop *l = &s->loops[i];
        ASSERT(loop_number(loops[i]) == i);
        l->server = s;
        l->loop = loops[i];
        store_port_init(&l->port);
        l->message = arena_create(4096, STREAM_MESSAGE_BYTES);
        l->stop_hook = (struct loop_hook){.run = on_loop_stopped, .arg = l};
        l->omissions_timer.fire = audit_log_omissions;
        s->ports[i] = &l->port.member_port;
    }
    s->peer_loop.server = s;
    store_port_init(&s->peer_loop.port);
    s->peer_loop.stop_hook = (struct loop_hook){.run = on_loop_stopped, .arg = &s->peer_loop};
    s->ports[n_loops] = &s->peer_loop.port.member_port;
    ASSERT(pthread_mutex_init(&s->timeline_lock, NULL) == 0);
    ASSERT(pthread_mutex_init(&s->refusal_lock, NULL) == 0);
    ASSERT(pthread_mutex_init(&s->audit_lock, NULL) == 0);
    ASSERT(pthread_mutex_init(&s->lease_notes.lock, NULL) == 0);
    s->top = top_recorder_create(n_loops);
    s->password_workers = workers_create(cfg->clock, cfg->n_cores, budget_of(cfg->memory_bytes, BUDGET_CACHE, PASSWORD_QUEUE_BYTES));
    collect_methods(s);
    return s;
}

struct member_port *const *etcd_server_ports(struct etcd_server *s)
{
    return s->ports;
}

void etcd_server_attach(struct etcd_server *s, struct member *m)
{
    s->member = m;
    s->engine = member_engine(m);
    reply_header_prepare(s);
    for (unsigned i = 0; i < s->n_loops; i++) {
        store_port_attach(&s->loops[i].port, s->loops[i].loop, m);
        store_port_watch(&s->loops[i].port, s->cfg.metrics);
        loop_hook_add_stop(s->loops[i].loop, &s->loops[i].stop_hook);
        if (i > 0) { /* all loops of an API server wait for the views of the first */
            pacer_start(&s->loops[i].port.pacer, s->loops[i].loop);
        }
    }
    auth_on_revocation(engine_auth(s->engine), watches_on_revocation, s);
    server_metrics(s);
}

struct store_port *etcd_server_port(struct etcd_server *s, const struct loop *l)
{
    return &loop_of(s, l)->port;
}

void etcd_server_attach_peers(struct etcd_server *s, struct peer_transport *t)
{
    s->peers = t;
}

void etcd_server_stop(struct etcd_server *s)
{
    workers_stop(s->password_workers);
    s->has_stopped = true;
    for (unsigned i = 0; i < s->n_loops; i++) {
        audit_log_omissions(s->loops[i].loop, &s->loops[i].omissions_timer);
    }
}

void etcd_server_destroy(struct etcd_server **sp)
{
    struct etcd_server *s = *sp;
    if (s == NULL) {
        return;
    }
    *sp = NULL;
    for (unsigned i = 0; i < s->n_loops; i++) {
        store_port_deinit(&s->loops[i].port);
        bytes_deinit(&s->loops[i].scratch);
        arena_destroy(&s->loops[i].message);
    }
    store_port_deinit(&s->peer_loop.port);
    bytes_deinit(&s->header_start);
    timeline_deinit(&s->timeline);
    top_recorder_destroy(&s->top);
    dict_clear(&s->lease_notes.by_id, free);
    workers_destroy(&s->password_workers);
    free(s->loops);
    free(s->ports);
    free(s->methods);
    free(s->plain);
    free(s);
}

const struct grpc_method *const *etcd_server_tables(struct etcd_server *s)
{
    return s->tables;
}

bool server_is_bypassed(const struct etcd_server *s)
{
    enum unfit unfit = member_status(s->member).unfit;
    return unfit != FIT && unfit != UNFIT_STALLED && unfit != UNFIT_NO_LEADER;
}

/* etcd's interceptors, etcd-v3-api.md 1.4. */
bool etcd_server_admit(void *server, struct grpc_call *c)
{
    struct etcd_server *s = server;
    (void)client_of(c); /* from its first call on, the connection shows in `pintlectl clients` */
    struct member_status st = member_status(s->member);
    if (st.outage != OUTAGE_NONE && !st.quorum_is_gone && outage_sends_away(st.outage, client_retries(c)) && client_moves(c)) {
        grpc_send_away(c);
    }
    if ((s->admits != ADMIT_ALL && admission_refuses(c)) || (s->access != ETCD_ACCESS_ALL && !unready_admit(s, c))) {
        return false;
    }
    struct etcd_loop *l = loop_of(s, grpc_call_loop(c));
    bool stream = grpc_call_method(c)->kind != GRPC_UNARY;
    if (st.is_learner && learner_serves(grpc_call_method(c)->path) == LEARNER_REFUSES) {
        status_finish(c, ERR_LEARNER);
        return false;
    }
    struct slice version = grpc_call_metadata(c, GRPC_KEY_CLIENT_API_VERSION);
    if (!utf8_valid(version)) {
        grpc_finish(c, GRPC_INVALID_ARGUMENT, "etcdserver: invalid client api version");
        return false;
    }
    server_count_request(l, stream, version);
    /* etcd's port is silent until it is ready, so nobody hears "no leader" from it then. */
    bool wants_leader = slice_eq(grpc_call_metadata(c, GRPC_KEY_HASLEADER), slice_str("true")) && s->access == ETCD_ACCESS_ALL;
    if (wants_leader) {
        /* Clients of a dead leader reconnect during the quick election, and a refusal would end their watches. */
        if (st.leader == 0 && !st.expects_leader) {
            status_finish(c, ERR_NO_LEADER);
            return false;
        }
        if (stream && outage_ends_stream(c, &st)) {
            return false;
        }
    }
    if (stream && (wants_leader || s->cfg.has_state_dir)) {
        led_stream_add(l, c, wants_leader);
    }
    return true;
}

struct http_handler etcd_server_http(struct etcd_server *s)
{
    return (struct http_handler){.handle = http_handle, .arg = s};
}

struct http_handler etcd_server_metrics_http(struct etcd_server *s)
{
    return (struct http_handler){.handle = http_handle_metrics_port, .arg = s};
}

struct http_handler etcd_server_peer_http(struct etcd_server *s)
{
    return (struct http_handler){.handle = peer_http_handle, .arg = s};
}
