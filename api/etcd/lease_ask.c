/* lease_ask.c - renew or look up one lease on the leader, who alone keeps remaining times.
 *
 * The member renews (raft/member/renew.h). A lookup is linearizable. If the asker has passed a read barrier, and the leader has applied as
 * much as the asker had then, the leader needs no barrier of its own.
 * Source: etcd-server.md 6.4; the bodies are those of etcd's package leasehttp:
 *   POST /leases           LeaseKeepAliveRequest -> LeaseKeepAliveResponse without a header
 *   POST /leases/internal  {1: LeaseTimeToLiveRequest} -> {1: LeaseTimeToLiveResponse with an empty header}
 * 404: no such lease; 408, from etcd: applying took too long; anything else: not the leader, try again.
 */
#include "api/etcd/internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "engine/lease.h"

#define SORTED_KEYS_MAX 10000u /* etcd never sorts a lease's keys, and writes would wait while more are sorted */

static struct lease_ask *lease_of(struct leader_ask *a)
{
    return CONTAINER_OF(a, struct lease_ask, ask);
}

/* --- the bodies ----------------------------------------------------------------------------------------------- */

size_t lease_body_write(uint8_t out[32], int64_t id, bool lookup, bool keys)
{
    uint8_t inner[16];
    uint8_t *p = inner;
    if (id != 0) {
        p = wire_put_varint(wire_put_tag(p, 1, WIRE_VARINT), (uint64_t)id);
    }
    if (lookup && keys) {
        p = wire_put_varint(wire_put_tag(p, 2, WIRE_VARINT), 1);
    }
    size_t n = (size_t)(p - inner);
    uint8_t *q = lookup ? wire_put_varint(wire_put_tag(out, 1, WIRE_LEN), n) : out;
    memcpy(q, inner, n);
    return (size_t)(q - out) + n;
}

/* The last field `number` of that type; absent: zero or empty. */
static enum err find_field(struct slice message, uint32_t number, enum wire_type type, struct wire_field *out)
{
    *out = (struct wire_field){0};
    struct wire_field f;
    enum err e;
    while ((e = wire_next(&message, &f)) == OK) {
        if (f.number == number && f.type == type) {
            *out = f;
        }
    }
    return e == ERR_END ? OK : ERR_INVALID;
}

static enum err find_int(struct slice message, uint32_t number, int64_t *out)
{
    struct wire_field f;
    enum err e = find_field(message, number, WIRE_VARINT, &f);
    if (e == OK) {
        *out = (int64_t)f.value;
    }
    return e;
}

static enum err unwrap(struct slice *body, bool wrapped)
{
    struct wire_field f;
    enum err e = wrapped ? find_field(*body, 1, WIRE_LEN, &f) : OK;
    if (e == OK && wrapped) {
        *body = f.bytes;
    }
    return e;
}

enum err lease_body_read(struct slice body, bool lookup, int64_t *id, bool *keys)
{
    int64_t wants_keys = 0;
    enum err e = unwrap(&body, lookup);
    if (e == OK) {
        e = find_int(body, 1, id);
    }
    if (e == OK && lookup) {
        e = find_int(body, 2, &wants_keys);
    }
    *keys = wants_keys != 0;
    return e;
}

void lease_answer_write(struct bytes *out, const struct lease_ask *a)
{
    if (!a->lookup) {
        wire_add_int(out, 2, a->id);
        wire_add_int(out, 3, a->ttl_s);
        return;
    }
    struct bytes b = {0};
    wire_add_message(&b, 1, (struct slice){NULL, 0}); /* the header is there and empty */
    wire_add_int(&b, 2, a->id);
    wire_add_int(&b, 3, a->ttl_s);
    wire_add_int(&b, 4, a->granted_s);
    bytes_add(&b, a->key_fields.data, a->key_fields.len);
    wire_add_message(out, 1, bytes_slice(&b));
    bytes_deinit(&b);
}

static enum err read_keys(struct slice message, struct bytes *out)
{
    struct wire_field f;
    enum err e;
    while ((e = wire_next(&message, &f)) == OK) {
        if (f.number == 5 && f.type == WIRE_LEN) {
            wire_add_message(out, 5, f.bytes);
        }
    }
    return e == ERR_END ? OK : ERR_INVALID;
}

enum err lease_answer_read(struct slice body, struct lease_ask *a)
{
    int64_t id = 0;
    enum err e = unwrap(&body, a->lookup);
    e = e != OK ? e : find_int(body, 2, &id);
    e = e != OK ? e : find_int(body, 3, &a->ttl_s);
    if (e == OK && a->lookup) {
        e = find_int(body, 4, &a->granted_s);
        bytes_reset(&a->key_fields);
        e = e != OK ? e : read_keys(body, &a->key_fields);
    }
    return e == OK && id != a->id ? ERR_INVALID : e;
}

/* --- on the leader --------------------------------------------------------------------------------------------- */

static void add_key(void *arg, struct slice key)
{
    wire_add_message(arg, 5, key);
}

static bool call_lookup(struct member *m, struct member_op *op)
{
    struct lease_ask *a = lease_of(ask_of(CONTAINER_OF(op, struct request, op)));
    struct lease_table *leases = engine_leases(member_engine(m));
    if (!member_status(m).is_leader) {
        op->err = ERR_NOT_LEADER; /* it knows no remaining times any more: its successor is asked */
        return true;
    }
    struct lease_info info = {0};
    op->err = lease_lookup(leases, a->id, member_now_ms(m), &info);
    if (op->err == OK) {
        a->ttl_s = info.remaining_s;
        a->granted_s = info.ttl_s;
        if (a->keys) {
            (info.n_keys <= SORTED_KEYS_MAX ? lease_each_key : lease_each_key_unsorted)(leases, a->id, member_effort(m), add_key, &a->key_fields);
        }
    }
    return true;
}

static void finish_lookup(struct request *r)
{
    if (r->op.err == ERR_NOT_LEADER) {
        ask_retry(ask_of(r));
    } else {
        ask_finish(ask_of(r), r->op.err);
    }
}

static void finish_barrier(struct request *r)
{
    if (r->op.err == ERR_LEADER_CHANGED) {
        ask_retry(ask_of(r));
    } else if (r->op.err != OK) {
        ask_finish(ask_of(r), r->op.err);
    } else {
        ask_submit(ask_of(r), MEMBER_CALL, finish_lookup);
    }
}

static void finish_renewal(struct request *r)
{
    struct lease_ask *a = lease_of(ask_of(r));
    if (r->op.err == ERR_NOT_LEADER || r->op.err == ERR_LEADER_CHANGED) {
        ask_retry(&a->ask);
        return;
    }
    if (r->op.err == OK) {
        a->ttl_s = r->op.lease_ttl_s;
        counter_add(a->ask.loop->server->lease_renewed, 1);
    }
    ask_finish(&a->ask, r->op.err);
}

static void begin_here(struct leader_ask *ask)
{
    struct lease_ask *a = lease_of(ask);
    const struct etcd_server *s = ask->loop->server;
    bytes_reset(&a->key_fields);
    ask->r.op.call = call_lookup;
    ask->r.op.lease_id = a->id;
    ask->r.op.is_long = a->keys;
    if (!a->lookup) {
        ask_submit(ask, MEMBER_RENEW, finish_renewal);
    } else if (member_read_is_current(s->member) || (a->read_index != 0 && engine_applied_index(s->engine) >= a->read_index)) {
        ask_submit(ask, MEMBER_CALL, finish_lookup);
    } else {
        ask_submit(ask, MEMBER_READ_INDEX, finish_barrier);
    }
}

/* --- of the leader ------------------------------------------------------------------------------------------------ */

static void write_question(struct leader_ask *ask, struct peer_question *q)
{
    struct lease_ask *a = lease_of(ask);
    if (a->lookup) {
        (void)snprintf(q->path, sizeof(q->path), "/leases/internal?" LEASE_READ_INDEX_QUERY "%" PRIu64, a->read_index);
    } else {
        (void)snprintf(q->path, sizeof(q->path), "/leases");
    }
    q->content_type = "application/protobuf";
    q->is_brief = !a->keys;
    q->body = (struct bytes){.data = a->body, .len = lease_body_write(a->body, a->id, a->lookup, a->keys), .cap = sizeof(a->body)};
}

static bool read_answer(struct leader_ask *ask, const struct peer_question *q, enum err *e)
{
    struct lease_ask *a = lease_of(ask);
    if (q->status == 404) {
        *e = ERR_LEASE_NOT_FOUND;
        return true;
    }
    *e = OK;
    return q->status == 200 && lease_answer_read(bytes_slice(&q->answer), a) == OK;
}

static const struct leader_ask_kind lease_kind = {.here = begin_here, .write = write_question, .read = read_answer};

void lease_ask_start(struct lease_ask *a, struct etcd_loop *l, struct grpc_call *call)
{
    a->ask.kind = &lease_kind;
    ask_start(&a->ask, l, call);
}
