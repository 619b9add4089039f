/* port.c - what comes from the member to a loop, and what goes to it once a turn.
 *
 * Answers, changes and restored snapshots pass through the loop's one inbox, so the loop sees them
 * in the member's order. Those that find the hub paused are held, and keep that order.
 */
#include "api/store/port.h"

#include <pthread.h>
#include <stdlib.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "base/wire.h"
#include "engine/watch_admission.h"
#include "raft/member/borrow.h"

enum { ENTRY_HEADER = 100, HEADER_ID = 1, HEADER_USER = 2, HEADER_REVISION = 3 };

static struct member_op *next_op(const struct member_op *op)
{
    return op->node.next == NULL ? NULL : CONTAINER_OF(op->node.next, struct member_op, node);
}

/* --- from the member to the loop --- */

/* Something from the member that must keep its order relative to the hub's work: changes, answers,
 * or the notice of an installed snapshot. */
struct held_item {
    struct loop_item item;
    struct store_port *port;
    struct held_item *next;
    /* Returns true when the item is done and has freed itself, and false if the hub has paused
     * before that. */
    bool (*run)(struct held_item *held);
};

static bool is_holding(const struct store_port *port)
{
    return port->first_held != NULL || (port->hub != NULL && watch_hub_is_paused(port->hub));
}

static void hold(struct held_item *held)
{
    struct store_port *port = held->port;
    held->next = NULL;
    if (port->first_held != NULL) {
        port->last_held->next = held;
    } else {
        port->first_held = held;
    }
    port->last_held = held;
}

static void run_or_hold(struct loop *loop, struct loop_item *item)
{
    (void)loop;
    struct held_item *held = CONTAINER_OF(item, struct held_item, item);
    if (is_holding(held->port) || !held->run(held)) {
        hold(held);
    }
}

static void run_held(struct store_port *port)
{
    while (port->first_held != NULL && !watch_hub_is_paused(port->hub)) {
        struct held_item *held = port->first_held;
        struct held_item *next = held->next;
        if (held->run(held)) {
            port->first_held = next;
        }
    }
}

struct answers_item {
    struct held_item held;
    struct member_op *first;
};

static bool answer_all(struct held_item *held)
{
    struct answers_item *answers = CONTAINER_OF(held, struct answers_item, held);
    for (struct member_op *op = answers->first, *next; op != NULL; op = next) {
        next = next_op(op);
        /* The op is the first member of its owner's request, whose next fields `done` reads too.
         * Hence the extra cache line. */
        prefetch_bytes(next, sizeof(*next) + CACHE_LINE_BYTES);
        op->done(op);
    }
    free(answers);
    return true;
}

static void answer_all_but_writes(struct answers_item *answers)
{
    struct member_op *last_write = NULL;
    struct member_op *op = answers->first;
    answers->first = NULL;
    for (struct member_op *next; op != NULL; op = next) {
        next = next_op(op);
        op->node.next = NULL;
        if (op->kind != MEMBER_PROPOSE) {
            op->done(op);
        } else if (last_write != NULL) {
            last_write->node.next = &op->node;
            last_write = op;
        } else {
            answers->first = last_write = op;
        }
    }
}

static void run_answers(struct loop *loop, struct loop_item *item)
{
    struct answers_item *answers = CONTAINER_OF(item, struct answers_item, held.item);
    if (is_holding(answers->held.port)) {
        answer_all_but_writes(answers);
    }
    run_or_hold(loop, item);
}

static void on_answered(void *arg, struct member_op *first, struct member_op *last, size_t n)
{
    (void)last;
    (void)n;
    struct store_port *port = arg;
    struct answers_item *answers = xalloc(sizeof(*answers));
    *answers =
        (struct answers_item){{.item.run = run_answers, .port = port, .run = answer_all}, first};
    pacer_release(&port->pacer);
    loop_post(port->loop, &answers->held.item);
}

struct changes_item {
    struct held_item held;
    size_t n, n_fed;
    struct event_batch *batches[];
};

static bool feed_changes(struct held_item *held)
{
    struct changes_item *changes = CONTAINER_OF(held, struct changes_item, held);
    while (changes->n_fed < changes->n) {
        if (watch_hub_is_paused(held->port->hub)) {
            return false;
        }
        changes->n_fed += watch_hub_feed(held->port->hub, changes->batches + changes->n_fed,
                                         changes->n - changes->n_fed);
    }
    pacer_count(&held->port->pacer);
    free(changes);
    return true;
}

static void on_changed(void *arg, struct event_batch *const *batches, size_t n)
{
    struct store_port *port = arg;
    if (!watch_hub_needs_feed(port->hub)) {
        event_batches_unref(batches, n);
        return;
    }
    struct changes_item *changes = xalloc(sizeof(*changes) + n * sizeof(struct event_batch *));
    *changes = (struct changes_item){
        .held = {.item.run = run_or_hold, .port = port, .run = feed_changes}, .n = n};
    memcpy(changes->batches, batches, n * sizeof(struct event_batch *));
    pacer_post(&port->pacer, port->loop, &changes->held.item);
}

struct restored_item {
    struct held_item held;
    int64_t revision;
};

static bool tell_restored(struct held_item *held)
{
    struct restored_item *restored = CONTAINER_OF(held, struct restored_item, held);
    watch_hub_restored(held->port->hub, restored->revision);
    free(restored);
    return true;
}

static void on_restored(void *arg, int64_t revision)
{
    struct store_port *port = arg;
    struct restored_item *restored = xalloc(sizeof(*restored));
    *restored = (struct restored_item){
        {.item.run = run_or_hold, .port = port, .run = tell_restored}, revision};
    pacer_release(&port->pacer);
    loop_post(port->loop, &restored->held.item);
}

/* The timer only makes the loop run an iteration, at whose end step_hub does the work. `fire`
 * doubles as a flag: it is NULL unless the timer is set. */
static void on_wake(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    timer->fire = NULL;
}

void store_port_wake(struct store_port *port)
{
    port->wake_timer.fire = on_wake;
    loop_timer_set(port->loop, &port->wake_timer, loop_now_ms(port->loop));
}

/* Runs at the end of each iteration. Watchers that catch up get one slice of past changes each
 * time, so they never hold up the live ones. */
static void step_hub(struct loop *loop, void *arg)
{
    struct store_port *port = arg;
    uint64_t due_ms = watch_hub_admit(port->hub, loop_now_ms(loop));
    if (due_ms != 0 && port->wake_timer.fire == NULL) {
        port->wake_timer.fire = on_wake;
        loop_timer_set(loop, &port->wake_timer, due_ms);
    }
    bool has_watchers = watch_hub_n_watchers(port->hub) > 0;
    if (has_watchers != port->member_port.has_watchers) {
        port->member_port.has_watchers = has_watchers;
    }
    bool has_more = watch_hub_step(port->hub);
    if (has_more || port->first_held != NULL) {
        run_held(port);
        loop_again(loop);
    }
}

/* Runs when the loop stops. No further iteration will come, so the hub loses its work budget, and
 * everything that was held is delivered now. */
static void stop_pausing(struct loop *loop, void *arg)
{
    (void)loop;
    struct store_port *port = arg;
    watch_hub_set_budget(port->hub, 0);
    if (watch_hub_is_paused(port->hub)) {
        (void)watch_hub_step(port->hub);
    }
    run_held(port);
}

/* A thread that reads one slice of past changes for the hub. It is not a job for libuv's pool,
 * where watchers would wait behind long reads and hashes. */
struct hub_work {
    uv_async_t done; /* makes loop_destroy wait for the thread */
    pthread_t thread;
    bool has_thread;
    struct watch_hub *hub;
};

static void *work_for_hub(void *arg)
{
    struct hub_work *work = arg;
    watch_hub_work(work->hub);
    ASSERT(uv_async_send(&work->done) == 0);
    return NULL;
}

static void free_hub_work(uv_handle_t *done)
{
    free(CONTAINER_OF(done, struct hub_work, done));
}

/* Runs on the loop when the thread is done. step_hub delivers the slice at the end of this
 * iteration. */
static void worked_for_hub(uv_async_t *done)
{
    struct hub_work *work = CONTAINER_OF(done, struct hub_work, done);
    if (work->has_thread) {
        ASSERT(pthread_join(work->thread, NULL) == 0);
    }
    watch_hub_worked(work->hub);
    uv_close((uv_handle_t *)done, free_hub_work);
}

static void start_hub_work(void *arg)
{
    struct store_port *port = arg;
    struct hub_work *work = xalloc(sizeof(*work));
    work->hub = port->hub;
    ASSERT(uv_async_init(loop_uv(port->loop), &work->done, worked_for_hub) == 0);
    work->has_thread = pthread_create(&work->thread, NULL, work_for_hub, work) == 0;
    if (!work->has_thread) {
        /* No thread could be started, so the loop reads the slice itself, and may wait for the
         * disk. */
        (void)work_for_hub(work);
    }
}

/* --- from the loop to the member --- */

void store_port_flush(struct store_port *port)
{
    bool borrowed = port->first != NULL && member_borrow(port->member);
    size_t n = 0;
    for (; port->first != NULL; n++) {
        struct member_op *op = port->first;
        port->first = next_op(op);
        op->node.next = NULL;
        enum err e = op->err != OK ? op->err : member_submit(port->member, op);
        if (e != OK) {
            buf_unref(&op->data);
            op->err = e;
            op->done(op);
        }
    }
    if (borrowed) {
        member_give_back(port->member, n);
    }
}

static void on_turn_end(struct loop *loop, void *port)
{
    (void)loop;
    store_port_flush(port);
}

void store_port_submit(struct store_port *port, struct member_op *op)
{
    op->port = &port->member_port;
    op->node.next = NULL;
    if (port->first != NULL) {
        port->last->node.next = &op->node;
    } else {
        port->first = op;
    }
    port->last = op;
}

/* The encoded size of a one-byte tag and the varint `number`, which is a value or a length. A field
 * whose number is 0 is not encoded at all. */
static size_t number_bytes(uint64_t number)
{
    return number == 0 ? 0 : 1 + wire_varint_size(number);
}

void store_add_entry_header(struct bytes *out, uint64_t id, const struct auth_identity *user)
{
    struct slice name = slice_str(user->user);
    wire_add_message_head(out, ENTRY_HEADER,
                          number_bytes(id) + number_bytes(name.len) + name.len +
                              number_bytes(user->revision));
    wire_add_uint(out, HEADER_ID, id);
    wire_add_bytes(out, HEADER_USER, name);
    wire_add_uint(out, HEADER_REVISION, user->revision);
}

void store_port_propose(struct store_port *port, struct member_op *op, struct slice head,
                        struct slice body, const struct auth_identity *user)
{
    op->kind = MEMBER_PROPOSE;
    op->request_id = member_next_request_id(port->member);
    bytes_reset(&port->header);
    store_add_entry_header(&port->header, op->request_id, user);
    op->data = buf_create(head.len + body.len + port->header.len);
    memcpy(op->data->data, head.data, head.len);
    if (body.len > 0) {
        memcpy(op->data->data + head.len, body.data, body.len);
    }
    memcpy(op->data->data + head.len + body.len, port->header.data, port->header.len);
    store_port_submit(port, op);
}

void store_port_propose_as_root(struct store_port *port, struct member_op *op, uint32_t field,
                                struct slice request)
{
    const struct auth *auth = engine_auth(member_engine(port->member));
    struct auth_identity user = {.user = ""};
    if (auth_enabled(auth)) {
        user = (struct auth_identity){.user = "root", .revision = auth_revision(auth)};
    }
    uint8_t head[2 * WIRE_VARINT_MAX];
    uint8_t *end = wire_put_varint(wire_put_tag(head, field, WIRE_LEN), request.len);
    store_port_propose(port, op, slice_of(head, (size_t)(end - head)), request, &user);
}

static bool raise_nospace(struct member *member, struct member_op *op)
{
    member_raise_nospace(member);
    op->err = ERR_NO_SPACE;
    return true;
}

void store_port_raise_nospace(struct store_port *port, struct member_op *op)
{
    op->kind = MEMBER_CALL;
    op->call = raise_nospace;
    store_port_submit(port, op);
}

/* --- life --- */

void store_port_init(struct store_port *port)
{
    *port = (struct store_port){.member_port = {.answered = on_answered, .arg = port},
                                .submit_hook = {.run = on_turn_end, .arg = port}};
}

void store_port_attach(struct store_port *port, struct loop *loop, struct member *member)
{
    port->loop = loop;
    port->member = member;
    loop_hook_add(loop, &port->submit_hook);
}

/* The hub steps before the port submits, since a delivery can start an operation. */
void store_port_watch(struct store_port *port, struct metrics *metrics)
{
    port->hub = watch_hub_create(member_engine(port->member), metrics);
    watch_hub_use_worker(port->hub, start_hub_work, port);
    port->member_port.changed = on_changed;
    port->member_port.restored = on_restored;
    port->step_hook = (struct loop_hook){.run = step_hub, .arg = port};
    port->stop_hook = (struct loop_hook){.run = stop_pausing, .arg = port};
    watch_hub_set_budget(port->hub, WATCH_TURN_EFFORT);
    loop_hook_add_stop(port->loop, &port->stop_hook);
    loop_hook_remove(port->loop, &port->submit_hook);
    loop_hook_add(port->loop, &port->step_hook);
    loop_hook_add(port->loop, &port->submit_hook);
}

void store_port_deinit(struct store_port *port)
{
    watch_hub_destroy(&port->hub);
    bytes_deinit(&port->header);
}
