/* lease.c - the Lease service. Grants and revocations go through the log; everything about remaining time is asked of the leader, who keeps it
 * (lease_ask.c). */
#include "api/etcd/auth_method.h"
#include "api/etcd/caller.h"

#include <stdlib.h>

#include "api/etcd/insight.h"
#include "api/etcd/cold.h"
#include "api/etcd/large_reply.h"
#include "api/etcd/lease_keepalive.h"
#include "base/assert.h"
#include "base/mem.h"
#include "engine/lease.h"

enum { FIELD_LEASE_GRANT = 8, FIELD_LEASE_REVOKE = 9 }; /* of InternalRaftRequest */
#define LEASE_GRANT_COST 64 /* towards the quota, etcd-v3-api.md 12.1 */

#define TWO_INTS_MAX (2u * (1u + WIRE_VARINT_MAX))

/* Two int64 fields, zeroes left out; returns the length. */
static size_t put_two_ints(uint8_t out[TWO_INTS_MAX], uint32_t field1, int64_t v1, uint32_t field2, int64_t v2)
{
    uint8_t *p = out;
    if (v1 != 0) {
        p = wire_put_varint(wire_put_tag(p, field1, WIRE_VARINT), (uint64_t)v1);
    }
    if (v2 != 0) {
        p = wire_put_varint(wire_put_tag(p, field2, WIRE_VARINT), (uint64_t)v2);
    }
    return (size_t)(p - out);
}

/* --- grant, revoke ----------------------------------------------------------------------------------------- */

static void finish_grant(struct request *r)
{
    if (r->op.err == OK) {
        client_note_lease(r->call, r->number, false);
    }
    request_finish_proposal(r);
}

static void on_grant(struct grpc_call *c, struct slice bytes)
{
    struct etcd_server *s = server_of(c);
    Etcdserverpb__LeaseGrantRequest *q = request_decode(c, &etcdserverpb__lease_grant_request__descriptor, bytes);
    if (q == NULL) {
        return;
    }
    if (!engine_quota_fits(s->engine, LEASE_GRANT_COST)) {
        reply_raise_nospace(c);
        return;
    }
    struct request *r = request_create(c, MEMBER_PROPOSE, finish_grant);
    if (r == NULL) {
        return;
    }
    while (q->id == 0) {
        q->id = (int64_t)(member_next_request_id(s->member) & INT64_MAX);
    }
    r->number = q->id;
    uint8_t encoded[TWO_INTS_MAX];
    request_propose(r, FIELD_LEASE_GRANT, slice_of(encoded, put_two_ints(encoded, 1, q->ttl, 2, q->id)));
}

static void revoke_lease(struct grpc_call *c, struct slice bytes)
{
    struct request *r = request_create(c, MEMBER_PROPOSE, request_finish_proposal);
    if (r != NULL) {
        r->op.growth = GROWTH_TOMBSTONES;
        request_propose(r, FIELD_LEASE_REVOKE, bytes);
    }
}

static void revoke_lease_late(struct grpc_call *c, void *message)
{
    const struct late_message *m = message;
    revoke_lease(c, slice_of(m->data, m->len));
}

/* The entry of a user with the role root is applied whatever its auth revision, so a token must be known to be good beforehand. */
static void on_revoke(struct grpc_call *c, struct slice bytes)
{
    if (request_decode(c, &etcdserverpb__lease_revoke_request__descriptor, bytes) == NULL) {
        return;
    }
    struct auth_who who;
    (void)caller_name(c, &who);
    const struct auth_identity id = auth_identity_of(&who);
    if (who.source == AUTH_BY_TOKEN && auth_check_root(engine_auth(server_of(c)->engine), &id) == OK) {
        caller_await_rights(c, bytes, revoke_lease_late);
    } else {
        revoke_lease(c, bytes);
    }
}

/* --- time to live, leases ------------------------------------------------------------------------------------ */

/* Takes the memory of `body`. */
static void send_body(struct grpc_call *c, struct bytes *body)
{
    int64_t revision = engine_revision(server_of(c)->engine);
    if (body->len > GRPC_COPY_MAX) {
        struct large_reply *large = large_reply_of_bytes(body);
        reply_send_large(c, revision, &large, false);
    } else {
        reply_send(c, revision, bytes_slice(body));
        bytes_deinit(body);
    }
}

struct lookup {
    struct lease_ask lease;
    struct grpc_call *call;
    struct auth *auth;
    struct auth_who who;
    bool checks_keys;
    struct bytes body;
};

/* The keys in the answer are what would be told, wherever the leader is: each has to be the caller's to read. Etcd asks before, about the keys that this
 * member knows of. With many keys, this runs on a worker. */
static enum err build_lookup(void *arg)
{
    struct lookup *l = arg;
    const struct lease_ask *a = &l->lease;
    const struct auth_identity id = auth_identity_of(&l->who);
    bool found = a->ask.err == OK;
    struct slice keys = found ? bytes_slice(&a->key_fields) : (struct slice){0};
    struct wire_field f;
    for (struct slice rest = keys; l->checks_keys && wire_next(&rest, &f) == OK;) {
        enum err e = auth_check(l->auth, &id, DEMAND_READ, f.bytes, (struct slice){NULL, 0});
        if (e != OK) {
            return e;
        }
    }
    wire_add_int(&l->body, 2, a->id);
    wire_add_int(&l->body, 3, found ? a->ttl_s : -1);
    wire_add_int(&l->body, 4, found ? a->granted_s : 0);
    bytes_add(&l->body, keys.data, keys.len);
    return OK;
}

static void finish_lookup(void *arg, enum err e)
{
    struct lookup *l = arg;
    bytes_deinit(&l->lease.key_fields);
    if (e != OK) {
        status_finish(l->call, e);
    } else {
        send_body(l->call, &l->body);
    }
}

static enum err identify_reader(struct lookup *l)
{
    enum err e = caller_identify(l->call, &l->who);
    caller_renew(server_of(l->call), &l->who); /* however long the leader was asked, it is now that this is answered */
    const struct auth_identity id = auth_identity_of(&l->who);
    if (e == OK) {
        e = auth_check_known(l->auth, &id);
    }
    l->checks_keys = e == OK && auth_check_root(l->auth, &id) != OK;
    return e;
}

static void on_looked_up(struct leader_ask *ask)
{
    struct lookup *l = CONTAINER_OF(ask, struct lookup, lease.ask);
    enum err e = ask->err == ERR_LEASE_NOT_FOUND ? OK : ask->err;
    if (e == OK && l->lease.keys) {
        e = identify_reader(l);
    }
    if (e == OK && l->lease.key_fields.len > GRPC_COPY_MAX) {
        cold_work(l->call, build_lookup, finish_lookup, l);
    } else {
        finish_lookup(l, e == OK ? build_lookup(l) : e);
    }
}

static void look_up(struct grpc_call *c, void *lookup)
{
    lease_ask_start(&((struct lookup *)lookup)->lease, loop_of(server_of(c), grpc_call_loop(c)), c);
}

static void look_up_behind_barrier(struct grpc_call *c, void *lookup)
{
    struct lease_ask *a = &((struct lookup *)lookup)->lease;
    a->read_index = engine_applied_index(server_of(c)->engine);
    with_room(c, a->keys ? UNSIZED_REPLY_BYTES : 0, look_up, lookup);
}

/* Without a leader, etcd answers a lookup with "no leader", unlike a read of keys. */
static void finish_lookup_barrier(struct request *r)
{
    if (r->op.err != OK) {
        status_finish(r->call, member_status(server_of(r->call)->member).leader == 0 ? ERR_NO_LEADER : r->op.err);
    } else if (!grpc_call_ended(r->call) && caller_is_permitted(r->call)) {
        look_up_behind_barrier(r->call, r->message);
    }
}

static void on_time_to_live(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__LeaseTimeToLiveRequest *q = request_decode(c, &etcdserverpb__lease_time_to_live_request__descriptor, bytes);
    if (q == NULL) {
        return;
    }
    struct lookup *l = arena_calloc(grpc_call_arena(c), 1, sizeof(*l));
    if (l == NULL) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    struct lease_ask *a = &l->lease;
    l->call = c;
    l->auth = engine_auth(server_of(c)->engine);
    a->id = q->id;
    a->lookup = true;
    a->keys = q->keys;
    a->ask.done = on_looked_up;
    /* An unfit member might never pass a barrier, so it leaves that to the leader, unless it needs the current rights to the keys. */
    if (server_is_bypassed(server_of(c)) && !q->keys) {
        look_up(c, l);
    } else if (member_read_is_current(server_of(c)->member)) {
        look_up_behind_barrier(c, l);
    } else {
        struct request *r = request_create(c, MEMBER_READ_INDEX, finish_lookup_barrier);
        if (r != NULL) {
            r->message = l;
            request_submit(r);
        }
    }
}

static void add_lease(void *arg, int64_t id)
{
    struct bytes *b = arg;
    size_t n = id == 0 ? 0 : 1 + wire_varint_size((uint64_t)id);
    wire_add_message_head(b, 2, n);
    wire_add_int(b, 1, id);
}

static bool call_leases(struct member *m, struct member_op *op)
{
    struct request *r = CONTAINER_OF(op, struct request, op);
    caller_renew(server_of(r->call), r->message);
    const struct auth_identity id = auth_identity_of(r->message);
    const struct demand_request demands = {.kind = DEMAND_OF_LEASE_LEASES};
    op->err = auth_check_demands(engine_auth(member_engine(m)), &id, &demands, engine_leases(member_engine(m)), member_effort(m));
    if (op->err != OK) {
        return true;
    }
    struct bytes *b = xcalloc(1, sizeof(*b));
    lease_each(engine_leases(member_engine(m)), member_effort(m), add_lease, b);
    r->answer = b;
    return true;
}

static void finish_leases(struct request *r)
{
    struct bytes *b = r->answer;
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
    } else {
        send_body(r->call, b);
    }
    if (b != NULL) {
        bytes_deinit(b);
        free(b);
    }
}

static void list_leases(struct grpc_call *c, void *message)
{
    (void)message;
    struct auth_who *who = arena_alloc(grpc_call_arena(c), sizeof(*who));
    enum err e = who == NULL ? ERR_TOO_MANY_REQUESTS : caller_identify(c, who);
    if (e != OK) {
        status_finish(c, e);
        return;
    }
    struct request *r = request_create(c, MEMBER_CALL, finish_leases);
    if (r != NULL) {
        r->message = who;
        r->op.call = call_leases;
        r->op.is_long = true;
        request_submit(r);
    }
}

static void list_leases_with_room(struct grpc_call *c, void *message)
{
    with_room(c, UNSIZED_REPLY_BYTES, list_leases, message);
}

static void on_leases(struct grpc_call *c, struct slice bytes)
{
    if (request_decode(c, &etcdserverpb__lease_leases_request__descriptor, bytes) != NULL) {
        request_read_barrier(c, NULL, list_leases_with_room);
    }
}

const struct grpc_method lease_methods[] = {
    {.path = "/etcdserverpb.Lease/LeaseGrant", .kind = GRPC_UNARY, .message = on_grant},
    {.path = "/etcdserverpb.Lease/LeaseRevoke", .kind = GRPC_UNARY, .message = on_revoke},
    {.path = "/etcdserverpb.Lease/LeaseKeepAlive", .kind = GRPC_BIDI, .started = keepalive_started, .message = keepalive_message,
     .half_closed = keepalive_half_closed, .draining = keepalive_draining, .ended = keepalive_ended},
    {.path = "/etcdserverpb.Lease/LeaseTimeToLive", .kind = GRPC_UNARY, .message = on_time_to_live},
    {.path = "/etcdserverpb.Lease/LeaseLeases", .kind = GRPC_UNARY, .message = on_leases},
    {.path = NULL},
};
