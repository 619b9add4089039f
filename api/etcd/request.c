/* request.c - handing over and answering: what every service does alike. */
#include "api/etcd/caller.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/etcd/large_reply.h"
#include "base/assert.h"
#include "base/wire.h"

enum { HEADER_CLUSTER = 1, HEADER_MEMBER = 2, HEADER_REVISION = 3, HEADER_TERM = 4 }; /* of ResponseHeader */

#define ENTRY_CHARGED_BYTES 4096u /* a smaller proposal counts only against the member's own bound */

/* --- handing over ------------------------------------------------------------------------------------------ */

struct etcd_server *server_of(const struct grpc_call *c)
{
    return grpc_call_service(c);
}

struct etcd_loop *loop_of(const struct etcd_server *s, const struct loop *l)
{
    return &s->loops[loop_number(l)];
}

static struct store_port *port_of(const struct grpc_call *c)
{
    return etcd_server_port(server_of(c), grpc_call_loop(c));
}

static struct member_caller caller_of(struct grpc_call *c)
{
    return (struct member_caller){grpc_call_end_flag(c), *grpc_call_hold_ms(c), client_retries(c)};
}

static bool goes_again(struct request *r);

static void on_answer(struct member_op *op)
{
    struct request *r = CONTAINER_OF(op, struct request, op);
    struct grpc_call *c = r->call;
    if (goes_again(r)) {
        return; /* and so does the reference */
    }
    if (op->refused) {
        status_refuse(c);
    }
    struct buf *proposed = r->proposed;
    r->proposed = NULL;
    r->finish(r);
    if (proposed != NULL && proposed->len > ENTRY_CHARGED_BYTES) {
        grpc_call_set_held_bytes(c, 0);
    }
    buf_unref(&proposed);
    grpc_call_unref(&c); /* the request may be gone with it */
}

struct request *request_create(struct grpc_call *c, enum member_op_kind kind, void (*finish)(struct request *r))
{
    struct request *r = arena_calloc(grpc_call_arena(c), 1, sizeof(*r));
    if (r == NULL) {
        status_finish(c, ERR_REQUEST_TOO_LARGE);
        return NULL;
    }
    r->call = grpc_call_ref(c);
    r->finish = finish;
    r->op.kind = kind;
    r->op.done = on_answer;
    return r;
}

void request_submit(struct request *r)
{
    r->op.caller = caller_of(r->call);
    request_submit_on(loop_of(server_of(r->call), grpc_call_loop(r->call)), r);
}

void request_submit_on(struct etcd_loop *l, struct request *r)
{
    r->op.done = on_answer;
    r->op.err = OK;
    store_port_submit(&l->port, &r->op);
}

/* `request` and the header behind it. */
static void set_data(struct request *r, struct slice head, struct slice body, const struct auth_identity *who)
{
    r->op.caller = caller_of(r->call);
    store_port_propose(port_of(r->call), &r->op, head, body, who);
    r->auth_revision = who->revision;
    r->proposed = buf_ref(r->op.data);
    r->entry = buf_slice(r->proposed);
    r->n_proposed = head.len + body.len;
    if (r->entry.len > ENTRY_CHARGED_BYTES) {
        grpc_call_set_held_bytes(r->call, r->entry.len);
    }
}

static void propose(struct request *r, uint32_t number, struct slice encoded, const struct auth_identity *who)
{
    uint8_t head[2 * WIRE_VARINT_MAX];
    uint8_t *p = wire_put_varint(wire_put_tag(head, number, WIRE_LEN), encoded.len);
    set_data(r, slice_of(head, (size_t)(p - head)), encoded, who);
}

void request_propose(struct request *r, uint32_t number, struct slice encoded)
{
    struct auth_who who;
    r->op.err = caller_identify(r->call, &who);
    if (r->op.err != OK) {
        store_port_submit(port_of(r->call), &r->op);
        return;
    }
    const struct auth_identity id = auth_identity_of(&who);
    propose(r, number, encoded, &id);
}

void request_propose_as_nobody(struct request *r, uint32_t number, struct slice encoded)
{
    const struct auth_identity nobody = {.user = ""};
    propose(r, number, encoded, &nobody);
}

/* An entry that is refused for its auth revision has done nothing. A token that is good at any revision is worth another try; one that carries its own
 * will never be newer. */
static bool goes_again(struct request *r)
{
    struct buf *old = r->proposed;
    struct auth_who who;
    bool again = r->auth_revision != 0 && r->op.err == ERR_AUTH_OLD_REVISION && r->tries < CALLER_TRIES_MAX && !grpc_call_ended(r->call) &&
                 caller_identify(r->call, &who) == OK && who.revision > r->auth_revision;
    if (again) {
        const struct auth_identity id = auth_identity_of(&who);
        buf_unref(&r->op.result.body);
        r->tries++;
        r->op = (struct member_op){.done = on_answer, .streams_reply = r->op.streams_reply, .growth = r->op.growth};
        set_data(r, slice_of(old->data, r->n_proposed), (struct slice){NULL, 0}, &id);
        buf_unref(&old);
    }
    return again;
}

/* --- answering ------------------------------------------------------------------------------------------------- */

void reply_header_prepare(struct etcd_server *s)
{
    wire_add_message_head(&s->header_start, 1, 0);
    wire_add_uint(&s->header_start, HEADER_CLUSTER, member_cluster_id(s->member));
    wire_add_uint(&s->header_start, HEADER_MEMBER, member_id(s->member));
}

size_t reply_header(const struct etcd_server *s, int64_t revision, uint8_t out[REPLY_HEADER_MAX])
{
    static_assert(2 + 4 * (1 + WIRE_VARINT_MAX) <= REPLY_HEADER_MAX, "the longest header fits, its length in one byte");
    memcpy(out, s->header_start.data, s->header_start.len);
    uint8_t *p = wire_put_uint(out + s->header_start.len, HEADER_REVISION, (uint64_t)revision);
    p = wire_put_uint(p, HEADER_TERM, engine_applied_term(s->engine));
    out[1] = (uint8_t)(p - out - 2);
    return (size_t)(p - out);
}

void reply_send(struct grpc_call *c, int64_t revision, struct slice body)
{
    uint8_t header[REPLY_HEADER_MAX];
    size_t n = reply_header(server_of(c), revision, header);
    grpc_reply(c, (struct slice[]){{header, n}, body}, 2);
}

static void refuse_for_shortage(struct grpc_call *c, const struct member_op *op)
{
    char text[256];
    (void)snprintf(text, sizeof(text),
                   "etcdserver: nothing was changed: the request covers %" PRId64 " keys, and this member has %s for %" PRId64
                   " at once; send it in parts of that size, and compact after each",
                   op->weight.n_keys, op->shortage == SHORTAGE_DISK ? "disk space" : "memory", op->weight.n_fitting);
    grpc_finish(c, GRPC_RESOURCE_EXHAUSTED, text);
}

/* A write that exceeds the quota when it is applied has succeeded. The alarm stops the next one. */
void request_finish_proposal(struct request *r)
{
    struct apply_result *result = &r->op.result;
    if (r->op.shortage != SHORTAGE_NONE) {
        refuse_for_shortage(r->call, &r->op);
    } else if (result->lost_reply) {
        reply_lost(r->call, r->op.err);
    } else if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
    } else if (result->large != NULL) {
        reply_send_large(r->call, result->revision, &result->large, true);
    } else {
        reply_send(r->call, result->revision, buf_slice(result->body));
    }
    buf_unref(&result->body);
}

void request_finish_read(struct request *r)
{
    struct auth_who who;
    if (r->op.err == OK && !grpc_call_ended(r->call)) {
        r->op.err = caller_identify(r->call, &who);
    }
    request_finish_proposal(r);
}

static void finish_raise(struct request *r)
{
    status_finish(r->call, ERR_NO_SPACE);
}

void reply_raise_nospace(struct grpc_call *c)
{
    struct request *r = request_create(c, MEMBER_CALL, finish_raise);
    if (r != NULL) {
        store_port_raise_nospace(port_of(c), &r->op);
    }
}

/* --- linearizable reads ---------------------------------------------------------------------------------------------- */


static void finish_barrier(struct request *r)
{
    struct etcd_server *s = server_of(r->call);
    if (r->op.err != OK) {
        counter_add(s->read_indexes_failed, 1);
        status_finish(r->call, r->op.err);
        return;
    }
    if (grpc_call_must_yield(r->call)) { /* one round can release thousands of reads at once */
        status_finish(r->call, ERR_TOO_MANY_REQUESTS);
    } else if (!grpc_call_ended(r->call) && caller_is_permitted(r->call)) {
        r->next(r->call, r->message);
    }
}

void request_read_barrier(struct grpc_call *c, void *message, void (*next)(struct grpc_call *c, void *message))
{
    if (member_read_is_current(server_of(c)->member)) {
        next(c, message);
        return;
    }
    struct request *r = request_create(c, MEMBER_READ_INDEX, finish_barrier);
    if (r != NULL) {
        r->message = message;
        r->next = next;
        request_submit(r);
    }
}
