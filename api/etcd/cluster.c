/* cluster.c - the Cluster service: who is a member, and changing that. */
#include "api/etcd/internal.h"

#include <stdlib.h>

#include "api/etcd/audit.h"
#include "api/etcd/peer_url.h"

#define NANOSECONDS 1000000000u
#define OWN_FIELD 2000u /* autoPromote, promoters and hostKeepsKeys */

/* `promoted`: the id of one that is known to be a voter by now, whatever this member has applied. */
static void add_member(struct bytes *out, uint32_t field, const struct member_info *m, uint64_t promoted)
{
    struct bytes b = {0};
    wire_add_uint(&b, 1, m->id);
    wire_add_bytes(&b, 2, slice_str(m->name));
    for (size_t i = 0; m->peer_urls[i] != NULL; i++) {
        wire_add_message(&b, 3, slice_str(m->peer_urls[i]));
    }
    for (size_t i = 0; m->client_urls[i] != NULL; i++) {
        wire_add_message(&b, 4, slice_str(m->client_urls[i]));
    }
    wire_add_bool(&b, 5, m->is_learner && m->id != promoted);
    wire_add_bool(&b, OWN_FIELD, m->auto_promote && m->id != promoted);
    wire_add_message(out, field, bytes_slice(&b));
    bytes_deinit(&b);
}

static void add_promoters(struct bytes *b, const struct etcd_server *s)
{
    static const Etcdserverpb__Promoters values[] = {
        [PROMOTERS_NOT_LEADER] = ETCDSERVERPB__PROMOTERS__PROMOTERS_NOT_LEADER,
        [PROMOTERS_LEADER] = ETCDSERVERPB__PROMOTERS__PROMOTERS_LEADER,
        [PROMOTERS_ALL] = ETCDSERVERPB__PROMOTERS__PROMOTERS_ALL,
    };
    wire_add_uint(b, OWN_FIELD, (uint64_t)values[member_status(s->member).promoters]);
}

/* True: one of them waits for its promotion. */
static bool add_members(struct bytes *b, uint32_t field, const struct etcd_server *s, uint64_t promoted)
{
    size_t n = 0;
    struct member_info *members = engine_members(s->engine, &n);
    bool waits = false;
    for (size_t i = 0; i < n; i++) {
        add_member(b, field, &members[i], promoted);
        waits = waits || members[i].auto_promote;
    }
    free(members);
    return waits;
}

static void send_members(struct grpc_call *c, uint64_t promoted)
{
    struct bytes b = {0};
    add_members(&b, 2, server_of(c), promoted);
    reply_send(c, 0, bytes_slice(&b)); /* no reply of this service has a revision */
    bytes_deinit(&b);
}

/* --- list ------------------------------------------------------------------------------------------------ */

void members_add_fields(struct bytes *out, const struct etcd_server *s)
{
    if (add_members(out, 2, s, 0)) {
        add_promoters(out, s);
    }
}

static void members_serve(struct grpc_call *c, void *request)
{
    const Etcdserverpb__MemberListRequest *q = request;
    struct bytes b = {0};
    if (add_members(&b, 2, server_of(c), 0) || q->askpromoters) {
        add_promoters(&b, server_of(c));
    }
    reply_send(c, 0, bytes_slice(&b));
    bytes_deinit(&b);
}

static void on_member_list(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__MemberListRequest *q = request_decode(c, &etcdserverpb__member_list_request__descriptor, bytes);
    if (q == NULL) {
        return;
    }
    if (q->linearizable && server_is_bypassed(server_of(c))) {
        members_ask_start(c);
    } else if (q->linearizable) {
        request_read_barrier(c, q, members_serve);
    } else {
        members_serve(c, q);
    }
}

/* --- add, remove, update ------------------------------------------------------------------------------------ */

/* One change under way, in the call's arena: once it is proposed, it goes on without the client. */
struct change_request {
    struct request r;
    struct member_change change;
};

static struct change_request *change_create(struct grpc_call *c, enum member_change_kind kind, uint64_t id, void (*finish)(struct request *r))
{
    struct change_request *q = arena_calloc(grpc_call_arena(c), 1, sizeof(*q));
    if (q == NULL) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return NULL;
    }
    q->change.kind = kind;
    q->change.id = id;
    q->r.finish = finish;
    q->r.op.kind = MEMBER_CHANGE;
    q->r.op.change = &q->change;
    return q;
}

static void change_submit(struct change_request *q, struct grpc_call *c)
{
    q->r.call = grpc_call_ref(c);
    request_submit(&q->r);
}

static void finish_change(struct request *r)
{
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
    } else {
        send_members(r->call, 0);
    }
}

static void finish_remove(struct request *r)
{
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
        return;
    }
    struct bytes b = {0};
    add_members(&b, 2, server_of(r->call), 0);
    wire_add_bool(&b, OWN_FIELD, server_of(r->call)->cfg.has_own_cas);
    reply_send(r->call, 0, bytes_slice(&b));
    bytes_deinit(&b);
}

static void finish_add(struct request *r)
{
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
        return;
    }
    const struct change_request *q = CONTAINER_OF(r, struct change_request, r);
    char *none = NULL;
    struct member_info added = {.id = q->change.id, .name = (char[]){""}, .client_urls = &none,
                                .peer_urls = (char **)(uintptr_t)q->change.peer_urls, .is_learner = q->change.kind == MEMBER_ADD_LEARNER,
                                .auto_promote = q->change.auto_promote};
    struct bytes b = {0};
    add_member(&b, 2, &added, 0);
    add_members(&b, 3, server_of(r->call), 0);
    if (added.auto_promote) {
        add_promoters(&b, server_of(r->call));
    }
    reply_send(r->call, 0, bytes_slice(&b));
    bytes_deinit(&b);
}

static void on_member_add(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__MemberAddRequest *q = request_decode(c, &etcdserverpb__member_add_request__descriptor, bytes);
    if (q == NULL || !audit_request(c, AUDIT_CHANGE, &q->base)) {
        return;
    }
    const char *const *urls = NULL;
    enum err e = peer_urls_clean(q->peerurls, q->n_peerurls, grpc_call_arena(c), &urls);
    if (e == ERR_INVALID) {
        grpc_finish(c, GRPC_INVALID_ARGUMENT, "etcdserver: given member URLs are invalid");
        return;
    }
    if (e != OK) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    uint64_t id = member_id_compute(urls, clock_wall_ns(server_of(c)->cfg.clock) / NANOSECONDS);
    struct change_request *r = change_create(c, q->islearner || q->autopromote ? MEMBER_ADD_LEARNER : MEMBER_ADD, id, finish_add);
    if (r != NULL) {
        r->change.peer_urls = urls;
        r->change.auto_promote = q->autopromote;
        change_submit(r, c);
    }
}

static void on_member_remove(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__MemberRemoveRequest *q = request_decode(c, &etcdserverpb__member_remove_request__descriptor, bytes);
    if (q == NULL || !audit_member_change(c, q->id, &q->base)) {
        return;
    }
    struct change_request *r = change_create(c, MEMBER_REMOVE, q->id, finish_remove);
    if (r != NULL) {
        change_submit(r, c);
    }
}

/* etcd takes the URLs of an update as they are. */
static void on_member_update(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__MemberUpdateRequest *q = request_decode(c, &etcdserverpb__member_update_request__descriptor, bytes);
    if (q == NULL || !audit_member_change(c, q->id, &q->base)) {
        return;
    }
    if (q->n_peerurls > MEMBER_URLS_ASKED_MAX) {
        grpc_finish(c, GRPC_INVALID_ARGUMENT, "etcdserver: given member URLs are invalid");
        return;
    }
    struct change_request *r = change_create(c, MEMBER_UPDATE, q->id, finish_change);
    if (r == NULL) {
        return;
    }
    r->change.peer_urls = peer_urls_sorted(q->peerurls, q->n_peerurls, grpc_call_arena(c));
    if (r->change.peer_urls == NULL) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    change_submit(r, c);
}

/* --- promote -------------------------------------------------------------------------------------------------- */

static void finish_barrier(struct request *r)
{
    const struct promotion *p = r->message;
    send_members(r->call, p->id); /* it is a voter, even when this member could not make sure of everything else */
}

static void on_promoted(struct leader_ask *a)
{
    struct promotion *p = CONTAINER_OF(a, struct promotion, ask);
    struct grpc_call *c = a->call;
    if (a->err != OK) {
        status_finish(c, a->err);
    } else if (!p->elsewhere || server_is_bypassed(server_of(c))) {
        send_members(c, p->id);
    } else if (!grpc_call_ended(c)) {
        struct request *r = request_create(c, MEMBER_READ_INDEX, finish_barrier);
        if (r != NULL) {
            r->message = p;
            request_submit_on(a->loop, r); /* never shed, because the call has had its effect */
        }
    }
}

static bool keep_token(struct grpc_call *c, const char **out)
{
    struct slice token = grpc_call_metadata(c, GRPC_KEY_TOKEN);
    token = token.len > 0 ? token : grpc_call_metadata(c, GRPC_KEY_AUTHORIZATION);
    char *copy = token.len == 0 ? NULL : arena_calloc(grpc_call_arena(c), token.len + 1, 1);
    if (copy != NULL) {
        memcpy(copy, token.data, token.len);
    }
    *out = copy;
    return token.len == 0 || copy != NULL;
}

static void start_promotion(struct grpc_call *c, void *promotion)
{
    promotion_start(promotion, loop_of(server_of(c), grpc_call_loop(c)), c);
}

static void on_member_promote(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__MemberPromoteRequest *q = request_decode(c, &etcdserverpb__member_promote_request__descriptor, bytes);
    if (q == NULL || !audit_member_change(c, q->id, &q->base)) {
        return;
    }
    struct promotion *p = arena_calloc(grpc_call_arena(c), 1, sizeof(*p));
    if (p == NULL || !keep_token(c, &p->authorization)) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    p->id = q->id;
    p->ask.done = on_promoted;
    /* A promotion is sent to the leader, and without one it would time out here. So it first waits for a read barrier, which an
     * outage refuses in a way that makes the client try another member. If a leader appears before that, the promotion goes on. */
    if (member_status(server_of(c)->member).unfit == UNFIT_NO_LEADER && client_retries(c)) {
        request_read_barrier(c, p, start_promotion);
    } else {
        start_promotion(c, p);
    }
}

const struct grpc_method cluster_methods[] = {
    {.path = "/etcdserverpb.Cluster/MemberAdd", .kind = GRPC_UNARY, .message = on_member_add},
    {.path = "/etcdserverpb.Cluster/MemberRemove", .kind = GRPC_UNARY, .message = on_member_remove},
    {.path = "/etcdserverpb.Cluster/MemberUpdate", .kind = GRPC_UNARY, .message = on_member_update},
    {.path = "/etcdserverpb.Cluster/MemberList", .kind = GRPC_UNARY, .message = on_member_list},
    {.path = "/etcdserverpb.Cluster/MemberPromote", .kind = GRPC_UNARY, .message = on_member_promote},
    {.path = NULL},
};
