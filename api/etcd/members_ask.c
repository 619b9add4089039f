/* members_ask.c - linearizable lists of members and of alarms on an unhealthy member.
 *
 * An operator needs these lists most on a member that is behind, where a read barrier (the wait
 * until the member has applied all that is committed) might never pass. So the member asks the
 * leader, which passes the barrier itself: GET /pintle/members and /pintle/alarms give the fields
 * of the reply. If this member leads, or the leader lacks the path, the member falls back to its
 * own barrier. */
#include <stdio.h>
#include <stdlib.h>

#include "api/etcd/internal.h"
#include "base/mem.h"

struct listing {
    bool is_of_alarms;
    int alarm_type; /* 0: all */
};

static void add_fields(struct bytes *out, const struct etcd_server *s, struct listing listing)
{
    if (listing.is_of_alarms) {
        alarms_add_fields(out, s, listing.alarm_type);
    } else {
        members_add_fields(out, s);
    }
}

/* --- the asker --- */

struct members_ask {
    struct leader_ask ask;
    struct listing listing;
    struct bytes fields;
};

static void begin_here(struct leader_ask *a)
{
    ask_finish(a, ERR_UNSUPPORTED);
}

static void write_question(struct leader_ask *a, struct peer_question *q)
{
    struct listing listing = CONTAINER_OF(a, struct members_ask, ask)->listing;
    q->method = "GET";
    if (listing.is_of_alarms) {
        (void)snprintf(q->path, sizeof(q->path), ALARMS_ASK_PATH "?" ALARMS_ASK_QUERY "%u",
                       (unsigned)listing.alarm_type);
    } else {
        (void)snprintf(q->path, sizeof(q->path), MEMBERS_ASK_PATH);
    }
}

static bool read_answer(struct leader_ask *a, const struct peer_question *q, enum err *e)
{
    *e = q->status == 200 ? OK : ERR_UNSUPPORTED;
    if (*e == OK) {
        bytes_add(&CONTAINER_OF(a, struct members_ask, ask)->fields, q->answer.data, q->answer.len);
    }
    return q->status == 200 || q->status == 404;
}

/* Answers the call, and frees `m`. As in etcd, only a list of alarms names a revision. */
static void conclude(struct members_ask *m, struct grpc_call *c, enum err e)
{
    if (e != OK) {
        status_finish(c, e);
    } else {
        reply_send(c, m->listing.is_of_alarms ? engine_revision(server_of(c)->engine) : 0,
                   bytes_slice(&m->fields));
    }
    bytes_deinit(&m->fields);
    free(m);
}

static void finish_own_barrier(struct request *r)
{
    struct members_ask *m = r->message;
    add_fields(&m->fields, server_of(r->call), m->listing);
    conclude(m, r->call, r->op.err);
}

static void on_done(struct leader_ask *a)
{
    struct members_ask *m = CONTAINER_OF(a, struct members_ask, ask);
    if (a->err != ERR_UNSUPPORTED) {
        conclude(m, a->call, a->err);
        return;
    }
    struct request *r = request_create(a->call, MEMBER_READ_INDEX, finish_own_barrier);
    if (r == NULL) {
        free(m);
        return;
    }
    /* Unlike request_submit, this names no caller, so the barrier is not refused during an outage.
     * It passes as long as this member applies entries. */
    r->message = m;
    request_submit_on(a->loop, r);
}

static void start(struct grpc_call *c, struct listing listing)
{
    static const struct leader_ask_kind kind = {begin_here, write_question, read_answer};
    struct members_ask *m = xcalloc(1, sizeof(*m));
    m->ask.kind = &kind;
    m->ask.done = on_done;
    m->listing = listing;
    ask_start(&m->ask, loop_of(server_of(c), grpc_call_loop(c)), c);
}

void members_ask_start(struct grpc_call *c)
{
    start(c, (struct listing){0});
}

void alarms_ask_start(struct grpc_call *c, int type)
{
    start(c, (struct listing){.is_of_alarms = true, .alarm_type = type});
}

/* --- the leader --- */

struct members_read {
    struct request r;
    struct etcd_server *server;
    struct http_exchange *exchange;
    struct listing listing;
};

static void finish_read(struct request *r)
{
    struct members_read *p = CONTAINER_OF(r, struct members_read, r);
    struct bytes fields = {0};
    if (r->op.err == OK) {
        add_fields(&fields, p->server, p->listing);
    }
    http_respond(p->exchange, r->op.err == OK ? 200 : 503, "application/protobuf", NULL,
                 bytes_slice(&fields));
    bytes_deinit(&fields);
    free(p);
}

void members_ask_serve(struct etcd_server *s, struct http_exchange *x, const struct http_request *r)
{
    struct members_read *p = xcalloc(1, sizeof(*p));
    p->r = (struct request){.op.kind = MEMBER_READ_INDEX, .finish = finish_read};
    p->server = s;
    p->exchange = x;
    p->listing.is_of_alarms = strcmp(r->path, ALARMS_ASK_PATH) == 0;
    p->listing.alarm_type = (int)peer_query_number(r, ALARMS_ASK_QUERY);
    request_submit_on(&s->peer_loop, &p->r);
}
