/* lease_keepalive.c - see lease_keepalive.h.
 *
 * A stream renews each lease once at a time. A renewal passes through one or two queues:
 *
 *   asked ──► QUEUE_CHECK ──┬──► QUEUE_LIVE ─────┬──► answered (lease_answers.h)
 *                           └──► QUEUE_UNKNOWN ──┘
 *
 * The check asks this member for the caller's rights, and whether it knows the lease. The leader
 * answers for an unknown lease only after it has applied what is committed, which a large entry
 * delays. So such leases get a queue of their own, where they cannot take the places of live ones.
 * Without authentication, the check is left out while QUEUE_LIVE has places to spare.
 *
 * Each queue has a window of tasks under way. The task of an expired lease, or a check of many keys,
 * may be slow too, so a task leaves the window after WINDOW_MS even if it has not ended.
 */
#include "api/etcd/lease_keepalive.h"

#include <stdlib.h>

#include "api/etcd/auth_method.h"
#include "api/etcd/caller.h"
#include "api/etcd/insight.h"
#include "api/etcd/lease_answers.h"
#include "base/mem.h"
#include "engine/lease.h"

/* The size of a window: how many tasks of one queue may be new at a time. */
#define WINDOW 256u
/* The same for renewals that each take a connection to the leader, because that is etcd or 0.7. */
#define WINDOW_FORWARDED 16u
#define WINDOW_MS 50u
/* An answer is held back for the answers to earlier requests for between one and two such periods.
 * The wait has to be short, because etcd's Go client and jetcd give a lease up if they get no
 * answer within its TTL. */
#define ORDER_MS 400u

enum queue_kind { QUEUE_CHECK, QUEUE_LIVE, QUEUE_UNKNOWN, N_QUEUES };

/* Tasks that have left the window are still under way, so their total is bounded too, at this many
 * times the window's size. Beyond that, the next task waits for one to end. */
static const size_t windows_max[N_QUEUES] = {
    [QUEUE_CHECK] = 16, [QUEUE_LIVE] = 16, [QUEUE_UNKNOWN] = 2};

struct lease_queue {
    struct asked_lease *first, *last; /* those that wait */
    size_t n_tasks;                   /* under way */
    size_t n_recent;                  /* of those, begun in the stream's present period */
};

/* The state of one stream. It is in the call's arena, which the tasks keep alive after the call has
 * ended. */
struct keepalive {
    struct grpc_call *call; /* borrowed */
    struct lease_answers answers;
    struct lease_queue queues[N_QUEUES];
    struct loop_timer window_timer, order_timer;
    uint64_t period;    /* counts how often window_timer has fired */
    uint64_t held_to;   /* answers.last_answered when order_timer was set */
    uint64_t n_renewed; /* renewals that have succeeded */
    /* The stream's token was issued by an entry that this member may not have applied yet, so no
     * task starts until a read barrier has passed. */
    bool awaits_token;
    bool has_awaited_token;
    bool is_half_closed;
};

/* The work of one queue for one lease, while it is under way. */
struct lease_task {
    struct keepalive *stream;
    struct asked_lease *lease; /* borrowed until the call has ended */
    enum queue_kind queue;
    uint64_t period, n_renewed; /* the stream's, when the task began */
    union {
        struct lease_ask ask;
        struct {
            struct request request;
            struct auth_who who;
            int64_t id;
            bool is_known;
        } check;
    };
};

static void go_on(struct keepalive *k);

/* --- queues --- */

static size_t window_of(const struct keepalive *k, enum queue_kind kind)
{
    const struct etcd_server *s = server_of(k->call);
    const struct member_status status = member_status(s->member);
    bool is_cheap = kind == QUEUE_CHECK || status.is_leader ||
                    (s->peers != NULL && peer_takes_questions(s->peers, status.leader));
    return is_cheap ? WINDOW : WINDOW_FORWARDED;
}

static bool has_room(const struct keepalive *k, enum queue_kind kind)
{
    const struct lease_queue *q = &k->queues[kind];
    size_t window = window_of(k, kind);
    return q->n_recent < window && q->n_tasks < window * windows_max[kind];
}

static void enqueue(struct lease_queue *q, struct asked_lease *lease)
{
    lease->next = NULL;
    *(q->first == NULL ? &q->first : &q->last->next) = lease;
    q->last = lease;
}

static void begin_renewal(struct keepalive *k, struct asked_lease *lease)
{
    struct engine *engine = server_of(k->call)->engine;
    const struct lease_queue *live = &k->queues[QUEUE_LIVE];
    bool is_crowded = live->first != NULL || live->n_tasks >= window_of(k, QUEUE_LIVE);
    bool needs_check = is_crowded || auth_enabled(engine_auth(engine));
    /* The answer's revision is read before the renewal. If the lease expires just afterwards, the
     * deletion of its keys then has a later revision than the answer. */
    lease_answers_begin(lease, engine_revision(engine));
    enqueue(&k->queues[needs_check ? QUEUE_CHECK : QUEUE_LIVE], lease);
}

/* --- tasks --- */

static void end_renewal(const struct lease_task *t, enum err e, int64_t ttl_s)
{
    struct keepalive *k = t->stream;
    /* A timeout ends the stream, so that its client tries another member. But if other leases have
     * been renewed meanwhile, this member works, and they should not lose their stream. */
    bool is_repeated = e == ERR_TIMEOUT && k->n_renewed != t->n_renewed;
    k->n_renewed += e == OK;
    if (e == OK) {
        client_note_lease(k->call, t->lease->id, true);
    }
    if (is_repeated || lease_answers_end(&k->answers, t->lease, e == ERR_LEASE_NOT_FOUND ? OK : e,
                                         e == OK ? ttl_s : 0)) {
        begin_renewal(k, t->lease);
    }
}

static void end_task(struct lease_task *t, enum err e)
{
    struct keepalive *k = t->stream;
    k->queues[t->queue].n_tasks--;
    k->queues[t->queue].n_recent -= t->period == k->period;
    if (!grpc_call_ended(k->call)) {
        if (t->queue == QUEUE_CHECK && e == OK) {
            enqueue(&k->queues[t->check.is_known ? QUEUE_LIVE : QUEUE_UNKNOWN], t->lease);
        } else {
            end_renewal(t, e, t->queue == QUEUE_CHECK ? 0 : t->ask.ttl_s);
        }
    }
    free(t);
    go_on(k);
}

static void on_renewed(struct leader_ask *ask)
{
    struct lease_task *t = CONTAINER_OF(ask, struct lease_task, ask.ask);
    bytes_deinit(&t->ask.key_fields);
    end_task(t, ask->err);
}

/* On the member loop. As in etcd, the caller needs the rights to those keys of the lease that this
 * member knows, also if the renewal is forwarded. The check does not wait for a large entry, unless
 * many keys have never been checked for this user: then it is repeated as a long call. */
static bool call_check(struct member *m, struct member_op *op)
{
    struct lease_task *t = CONTAINER_OF(op, struct lease_task, check.request.op);
    struct lease_table *leases = engine_leases(member_engine(m));
    caller_renew(server_of(t->check.request.call), &t->check.who);
    const struct auth_identity id = auth_identity_of(&t->check.who);
    Etcdserverpb__LeaseKeepAliveRequest q = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    q.id = t->check.id;
    const struct demand_request demands = {.kind = DEMAND_OF_LEASE_KEEP_ALIVE,
                                           .of.lease_keep_alive = &q};
    struct effort brief = effort_brief();
    op->err = auth_check_demands(engine_auth(member_engine(m)), &id, &demands, leases,
                                 op->is_long ? member_effort(m) : &brief);
    t->check.is_known = lease_exists(leases, q.id);
    return true;
}

static void finish_check(struct request *r)
{
    if (r->op.err == ERR_BUSY && !r->op.is_long) {
        r->op.is_long = true;
        (void)grpc_call_ref(r->call);
        request_submit(r);
    } else {
        end_task(CONTAINER_OF(r, struct lease_task, check.request), r->op.err);
    }
}

static enum err identify(struct grpc_call *c, struct auth_who *who)
{
    enum err e = caller_identify(c, who);
    if (e != OK) {
        return e;
    }
    const struct auth_identity id = auth_identity_of(who);
    return auth_method_admit(grpc_call_method(c)->path, engine_auth(server_of(c)->engine), &id);
}

/* Starts the task for the first lease in the queue. The task always completes later, but the call
 * may end within this function, if its caller is refused. */
static void begin_task(struct keepalive *k, enum queue_kind kind)
{
    struct grpc_call *c = k->call;
    struct lease_queue *q = &k->queues[kind];
    struct lease_task *t = xcalloc(1, sizeof(*t));
    enum err e = kind == QUEUE_CHECK ? identify(c, &t->check.who) : OK;
    if (e != OK) {
        free(t);
        status_finish(c, e);
        return;
    }
    t->stream = k;
    t->lease = q->first;
    t->queue = kind;
    t->period = k->period;
    t->n_renewed = k->n_renewed;
    q->first = q->first->next;
    q->n_tasks++;
    q->n_recent++;
    if (kind == QUEUE_CHECK) {
        t->check.id = t->lease->id;
        t->check.request = (struct request){.call = grpc_call_ref(c),
                                            .finish = finish_check,
                                            .op = {.kind = MEMBER_CALL, .call = call_check}};
        request_submit(&t->check.request);
    } else {
        t->ask.id = t->lease->id;
        t->ask.ask.done = on_renewed;
        lease_ask_start(&t->ask, loop_of(server_of(c), grpc_call_loop(c)), c);
    }
}

/* --- the stream --- */

static void send_answer(struct lease_answers *all, const struct lease_answer *a)
{
    struct grpc_call *c = CONTAINER_OF(all, struct keepalive, answers)->call;
    if (a->err != OK) {
        status_finish(c, a->err);
        return;
    }
    uint8_t message[REPLY_HEADER_MAX + 2 * (1 + WIRE_VARINT_MAX)];
    uint8_t *end = message + reply_header(server_of(c), a->revision, message);
    end = wire_put_uint(wire_put_uint(end, 2, (uint64_t)a->id), 3, (uint64_t)a->ttl_s);
    grpc_send(c, &(struct slice){message, (size_t)(end - message)}, 1);
}

static void on_window_timer(struct loop *l, struct loop_timer *timer)
{
    (void)l;
    struct keepalive *k = CONTAINER_OF(timer, struct keepalive, window_timer);
    k->period++;
    for (size_t i = 0; i < N_QUEUES; i++) {
        k->queues[i].n_recent = 0;
    }
    go_on(k);
}

static void on_order_timer(struct loop *l, struct loop_timer *timer)
{
    (void)l;
    struct keepalive *k = CONTAINER_OF(timer, struct keepalive, order_timer);
    lease_answers_overtake(&k->answers, k->held_to);
    go_on(k);
}

static void on_token_applied(struct grpc_call *c, void *message)
{
    (void)c;
    struct keepalive *k = message;
    k->awaits_token = false;
    go_on(k);
}

static void set_timers(struct keepalive *k, bool has_backlog)
{
    struct loop *l = grpc_call_loop(k->call);
    if (has_backlog && k->window_timer.heap_pos == 0) {
        loop_timer_set(l, &k->window_timer, loop_now_ms(l) + WINDOW_MS);
    }
    if (lease_answers_are_held(&k->answers) && k->order_timer.heap_pos == 0) {
        k->held_to = k->answers.last_answered;
        loop_timer_set(l, &k->order_timer, loop_now_ms(l) + ORDER_MS);
    }
}

/* Starts the tasks that may start, sets the timers, and ends a half-closed stream that is fully
 * answered. Every handler of the stream's events calls it last. */
static void go_on(struct keepalive *k)
{
    struct grpc_call *c = k->call;
    size_t n_tasks = 0;
    bool has_backlog = false;
    for (enum queue_kind kind = 0; kind < N_QUEUES; kind++) {
        const struct lease_queue *q = &k->queues[kind];
        while (!grpc_call_ended(c) && !k->awaits_token && q->first != NULL && has_room(k, kind)) {
            begin_task(k, kind);
        }
        n_tasks += q->n_tasks;
        has_backlog = has_backlog || q->first != NULL;
    }
    if (grpc_call_ended(c)) {
        return;
    }
    set_timers(k, has_backlog);
    grpc_call_set_held_bytes(c, lease_answers_bytes(&k->answers) +
                                    n_tasks * sizeof(struct lease_task));
    if (k->is_half_closed && lease_answers_are_sent(&k->answers)) {
        grpc_finish(c, GRPC_OK, NULL);
    }
}

void keepalive_started(struct grpc_call *c)
{
    struct keepalive *k = arena_calloc(grpc_call_arena(c), 1, sizeof(*k));
    if (k == NULL) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    k->call = c;
    k->answers.send = send_answer;
    k->window_timer.fire = on_window_timer;
    k->order_timer.fire = on_order_timer;
    *grpc_call_state(c) = k;
}

void keepalive_message(struct grpc_call *c, struct slice bytes)
{
    struct keepalive *k = *grpc_call_state(c);
    int64_t id = 0;
    bool unused = false;
    if (lease_body_read(bytes, false, &id, &unused) != OK) {
        counter_add(server_of(c)->stream_failures[1], 1);
        request_refuse_bytes(c);
        return;
    }
    struct asked_lease *lease = lease_answers_ask(&k->answers, id);
    if (lease != NULL) {
        begin_renewal(k, lease);
    }
    if (!k->has_awaited_token && caller_is_ahead(c)) {
        k->awaits_token = k->has_awaited_token = true;
        request_read_barrier(c, k, on_token_applied);
    }
    go_on(k);
}

void keepalive_half_closed(struct grpc_call *c)
{
    struct keepalive *k = *grpc_call_state(c);
    k->is_half_closed = true;
    go_on(k);
}

/* At a shutdown the stream is ended at once. It would otherwise stay open for as long as its client
 * likes, and the client resumes it at another member. */
void keepalive_draining(struct grpc_call *c)
{
    status_finish(c, ERR_STOPPED);
}

void keepalive_ended(struct grpc_call *c)
{
    struct keepalive *k = *grpc_call_state(c);
    *grpc_call_state(c) = NULL;
    if (k != NULL) {
        loop_timer_clear(grpc_call_loop(c), &k->window_timer);
        loop_timer_clear(grpc_call_loop(c), &k->order_timer);
        lease_answers_deinit(&k->answers);
    }
}
