/* loop.c - a libuv loop with a timer heap, an inbox and end-of-turn hooks.
 *
 * A turn is: timers (one uv_timer armed for the heap's top), then hooks if any fired, then poll
 * with I/O and inbox, then hooks. A hook that leaves work for the next turn calls loop_again: an
 * idle handle makes the next poll return at once, so sockets still get their share in between.
 *
 * Other threads wake the loop through an eventfd. uv_async would do, but in libuv 1.44 a loop that
 * has preempted the sender spins and yields until the sender runs again.
 */
#include "api/http/loop.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <unistd.h>
#include <uv.h>

#include "api/http/quota.h"
#include "api/http/watchdog.h"
#include "api/http/work.h"
#include "base/assert.h"
#include "base/background.h"
#include "base/cpu_watch.h"
#include "base/crash.h"
#include "base/mem.h"
#include "base/turn_meter.h"

#define HEAP_FIRST 64u

/* Work that was given to libuv's workers and has not come back. */
struct job {
    uv_work_t request;
    LIST_ENTRY(job) link;
    uv_work_t *work; /* the caller's */
    uv_work_cb run;
    uv_after_work_cb done;
};

struct watchdog {
    const char *name;
    struct logger *log;
    struct counter *slow_turns; /* NULL: the loop is not watched */
    struct gauge *longest_turn;
    struct cpu_watch cpu;
    uint64_t cpu_ns, cpu_read_at_ms; /* the last reading */
    uint64_t culprit_ns;
    char culprit[LOOP_BLAME_BYTES];
};

struct loop {
    uv_loop_t uv;
    int bell_fd; /* an eventfd */
    uv_poll_t bell;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle;
    uv_timer_t alarm;
    unsigned number;
    struct queue inbox; /* any thread pushes, this loop takes; LOOP_INBOX_MAX */
    atomic_bool stop;
    _Atomic pthread_t thread; /* while loop_run serves; else 0 */
    /* This loop only. */
    struct loop_timer **heap; /* owned; [1..n_timers], soonest first; the timers are borrowed */
    size_t n_timers;
    size_t heap_cap;
    uint64_t alarm_at_ms;         /* UINT64_MAX: not armed */
    struct loop_hook *hooks;      /* in the order they were added */
    struct loop_hook *last_hooks; /* after all of those */
    struct loop_hook *stop_hooks;
    LIST_HEAD(, job) jobs;
    bool hooks_due; /* timers fired since the hooks ran */
    bool again;
    bool posted;         /* by the loop itself, which rings no bell */
    bool stopped;        /* hooks do not run any more */
    uint64_t skipped_ms; /* loop_skip */
    uint64_t n_polls;
    struct watchdog watchdog;
    struct turn_meter meter;
};

/* --- timer heap
 * ------------------------------------------------------------------------------------- */

static void heap_put(struct loop *l, size_t pos, struct loop_timer *t)
{
    l->heap[pos] = t;
    t->heap_pos = pos;
}

static void heap_up(struct loop *l, size_t pos)
{
    struct loop_timer *t = l->heap[pos];
    while (pos > 1 && l->heap[pos / 2]->at_ms > t->at_ms) {
        heap_put(l, pos, l->heap[pos / 2]);
        pos /= 2;
    }
    heap_put(l, pos, t);
}

static void heap_down(struct loop *l, size_t pos)
{
    struct loop_timer *t = l->heap[pos];
    for (size_t child = pos * 2; child <= l->n_timers; child = pos * 2) {
        if (child < l->n_timers && l->heap[child + 1]->at_ms < l->heap[child]->at_ms) {
            child++;
        }
        if (l->heap[child]->at_ms >= t->at_ms) {
            break;
        }
        heap_put(l, pos, l->heap[child]);
        pos = child;
    }
    heap_put(l, pos, t);
}

void loop_timer_set(struct loop *l, struct loop_timer *t, uint64_t at_ms)
{
    if (t->heap_pos != 0) {
        uint64_t before = t->at_ms;
        t->at_ms = at_ms;
        if (at_ms < before) {
            heap_up(l, t->heap_pos);
        } else if (at_ms > before) {
            heap_down(l, t->heap_pos);
        }
        return;
    }
    if (l->n_timers + 1 >= l->heap_cap) {
        l->heap_cap *= 2;
        l->heap = xrealloc(l->heap, l->heap_cap * sizeof(struct loop_timer *));
    }
    t->at_ms = at_ms;
    l->n_timers++;
    l->heap[l->n_timers] = t;
    heap_up(l, l->n_timers);
}

void loop_timer_clear(struct loop *l, struct loop_timer *t)
{
    size_t pos = t->heap_pos;
    if (pos == 0) {
        return;
    }
    ASSERT(l->heap[pos] == t);
    t->heap_pos = 0;
    struct loop_timer *moved = l->heap[l->n_timers];
    l->n_timers--;
    if (moved == t) {
        return;
    }
    heap_put(l, pos, moved);
    heap_up(l, pos);
    heap_down(l, moved->heap_pos);
}

static void fire_due(struct loop *l)
{
    uint64_t now = loop_now_ms(l);
    /* A timer set by a timer for now or earlier waits for the next turn: the count is taken first.
     */
    for (size_t n = l->n_timers; n > 0 && l->n_timers > 0 && l->heap[1]->at_ms <= now; n--) {
        struct loop_timer *t = l->heap[1];
        loop_timer_clear(l, t);
        t->fire(l, t);
    }
}

static void on_alarm(uv_timer_t *h)
{
    struct loop *l = h->data;
    l->alarm_at_ms = UINT64_MAX;
    l->hooks_due = true;
    fire_due(l);
}

/* An alarm that is too early costs one idle turn, so it is moved only when it would be late. */
static void arm_alarm(struct loop *l)
{
    if (l->n_timers == 0 || l->heap[1]->at_ms >= l->alarm_at_ms) {
        return;
    }
    l->alarm_at_ms = l->heap[1]->at_ms;
    uint64_t now = loop_now_ms(l);
    uint64_t delay = l->alarm_at_ms > now ? l->alarm_at_ms - now : 0;
    (void)uv_timer_start(&l->alarm, on_alarm, delay, 0); /* fails only without a callback */
}

/* --- watchdog --- */

void loop_watch(struct loop *l, const char *name, struct logger *log, struct metrics *metrics)
{
    char *labels = xasprintf("loop=\"%s\"", name);
    struct watchdog *w = &l->watchdog;
    w->name = name;
    w->log = log;
    w->slow_turns = metrics_counter(metrics, "pintle_loop_slow_turns_total",
                                    "Turns of an event loop that took over 100 ms.", labels);
    w->longest_turn =
        metrics_gauge(metrics, "pintle_loop_longest_turn_cpu_seconds",
                      "The most CPU time that one turn of an event loop has used.", labels);
    free(labels);
}

void loop_measure(struct loop *l, const char *name, struct metrics *metrics)
{
    turn_meter_init(&l->meter, metrics, name);
}

void loop_blame(struct loop *l, const char *work, uint64_t took_ns)
{
    struct watchdog *w = &l->watchdog;
    if (w->slow_turns != NULL && took_ns >= LOOP_BLAME_NS_MIN && took_ns > w->culprit_ns) {
        w->culprit_ns = took_ns;
        (void)snprintf(w->culprit, sizeof(w->culprit), "%s", work);
    }
}

/* The CPU time of the turn that ends now. The thread's clock takes a system call, so short turns
 * share a reading. A loop that waits uses no CPU time, so none is needed when a turn begins. */
static uint64_t turn_cpu_ms(struct watchdog *w, uint64_t now_ms, uint64_t took_ms)
{
    if (now_ms < w->cpu_read_at_ms + LOOP_CPU_PRECISION_MS) {
        return 0;
    }
    uint64_t before_ns = w->cpu_ns;
    w->cpu_ns = cpu_watch_read_ns(&w->cpu);
    w->cpu_read_at_ms = now_ms;
    uint64_t used_ms = (w->cpu_ns - before_ns) / 1000000u;
    return used_ms < took_ms ? used_ms : took_ms;
}

/* libuv reads the clock before the timers and after the poll, and this is called behind both. */
static void check_turn(struct loop *l)
{
    struct watchdog *w = &l->watchdog;
    if (w->slow_turns == NULL) {
        return;
    }
    uint64_t took_ms = loop_turn_ms(l);
    uint64_t cpu_ms = turn_cpu_ms(w, uv_now(&l->uv) + took_ms, took_ms);
    if ((double)cpu_ms / 1000 > gauge_value(w->longest_turn)) {
        gauge_set(w->longest_turn, (double)cpu_ms / 1000);
    }
    if (took_ms > LOOP_SLOW_TURN_MS) {
        counter_add(w->slow_turns, 1);
        log_warn(w->log, "a turn of the event loop was slow", F_STR("loop", w->name),
                 F_NS("took", took_ms * 1000000u), F_STR("longest-work", w->culprit),
                 F_NS("its-share", w->culprit_ns), F_UINT("cpu-ms", cpu_ms));
        uv_update_time(&l->uv); /* so that the same time is not reported again */
    }
    w->culprit_ns = 0;
    w->culprit[0] = '\0';
}

/* --- turns
 * ------------------------------------------------------------------------------------------ */

static void run_hooks(struct loop *l)
{
    if (l->stopped) {
        return;
    }
    l->hooks_due = false;
    l->again = false;
    for (struct loop_hook *h = l->hooks; h != NULL; h = h->next) {
        h->run(l, h->arg);
    }
    for (struct loop_hook *h = l->last_hooks; h != NULL; h = h->next) {
        h->run(l, h->arg);
    }
}

static void on_idle(uv_idle_t *h)
{
    (void)h; /* its being active is the point: poll does not block */
}

static void settle_turn(struct loop *l)
{
    if (l->again || l->posted) {
        (void)uv_idle_start(&l->idle, on_idle);
    } else {
        (void)uv_idle_stop(&l->idle);
    }
}

static void on_prepare(uv_prepare_t *h)
{
    struct loop *l = h->data;
    /* libuv read the clock just before the timers, so it is read again only if one has fired. */
    uint64_t now_ms = uv_now(&l->uv);
    if (l->hooks_due) {
        run_hooks(l);
        now_ms = uv_now(&l->uv) + loop_turn_ms(l);
    }
    turn_meter_end(&l->meter, now_ms);
    settle_turn(l); /* a callback since the last turn may have called loop_again */
    check_turn(l);
    arm_alarm(l);
}

/* Returns whether there was an item. */
static bool run_inbox(struct loop *l)
{
    l->posted = false;
    struct qnode *n = queue_take_all(&l->inbox);
    bool had_items = n != NULL;
    while (n != NULL) {
        struct qnode *next = n->next;
        struct loop_item *item = CONTAINER_OF(n, struct loop_item, node);
        item->run(l, item);
        n = next;
    }
    return had_items;
}

static void on_check(uv_check_t *h)
{
    struct loop *l = h->data;
    l->n_polls++;
    if (l->posted) {
        run_inbox(l);
    }
    run_hooks(l);
    settle_turn(l);
    check_turn(l);
    arm_alarm(l);
}

static void on_bell(uv_poll_t *h, int status, int events)
{
    (void)events;
    ASSERT(status == 0);
    struct loop *l = h->data;
    eventfd_t rings;
    (void)eventfd_read(l->bell_fd, &rings);
    run_inbox(l);
    if (atomic_load_explicit(&l->stop, memory_order_acquire)) {
        uv_stop(&l->uv);
    }
}

static void wake(void *arg)
{
    struct loop *l = arg;
    if (atomic_load_explicit(&l->thread, memory_order_relaxed) == pthread_self()) {
        l->posted = true;
        settle_turn(l);
    } else {
        (void)eventfd_write(l->bell_fd, 1);
    }
}

/* --- workers --- */

static void run_job(uv_work_t *request)
{
    struct job *job = CONTAINER_OF(request, struct job, request);
    (void)pthread_setname_np(pthread_self(), "worker"); /* else it has its creator's name */
    background_thread();
    job->run(job->work);
}

static void end_job(uv_work_t *request, int status)
{
    struct job *job = CONTAINER_OF(request, struct job, request);
    LIST_REMOVE(job, link);
    job->done(job->work, status);
    free(job);
}

static void cancel_jobs(struct loop *l)
{
    for (struct job *job = LIST_FIRST(&l->jobs); job != NULL; job = LIST_NEXT(job, link)) {
        (void)uv_cancel((uv_req_t *)&job->request); /* fails for work that has begun */
    }
}

void loop_queue_work(struct loop *l, uv_work_t *work, uv_work_cb run, uv_after_work_cb done)
{
    struct job *job = xalloc(sizeof(*job));
    *job = (struct job){.work = work, .run = run, .done = done};
    LIST_INSERT_HEAD(&l->jobs, job, link);
    ASSERT(uv_queue_work(&l->uv, &job->request, run_job, end_job) == 0);
}

/* --- life
 * ------------------------------------------------------------------------------------------- */

struct loop *loop_create(unsigned number)
{
    struct loop *l = xcalloc(1, sizeof(*l));
    l->number = number;
    l->heap_cap = HEAP_FIRST;
    l->heap = xalloc(l->heap_cap * sizeof(struct loop_timer *));
    l->alarm_at_ms = UINT64_MAX;
    l->hooks_due = true; /* what was queued before the first turn */
    queue_init(&l->inbox, LOOP_INBOX_MAX, wake, l);
    /* These fail only when the process is out of descriptors at start-up. */
    ASSERT(uv_loop_init(&l->uv) == 0);
    l->bell_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    ASSERT(uv_poll_init(&l->uv, &l->bell, l->bell_fd) == 0);
    ASSERT(uv_prepare_init(&l->uv, &l->prepare) == 0);
    ASSERT(uv_check_init(&l->uv, &l->check) == 0);
    ASSERT(uv_idle_init(&l->uv, &l->idle) == 0);
    ASSERT(uv_timer_init(&l->uv, &l->alarm) == 0);
    l->bell.data = l;
    l->prepare.data = l;
    l->check.data = l;
    l->alarm.data = l;
    ASSERT(uv_poll_start(&l->bell, UV_READABLE, on_bell) == 0);
    ASSERT(uv_prepare_start(&l->prepare, on_prepare) == 0);
    ASSERT(uv_check_start(&l->check, on_check) == 0);
    return l;
}

void loop_run(struct loop *l)
{
    /* libuv writes without MSG_NOSIGNAL. Blocked here, a write to a closed socket is just EPIPE,
     * while other threads keep the process's rule for closed output pipes. */
    sigset_t pipe_only;
    (void)sigemptyset(&pipe_only);
    (void)sigaddset(&pipe_only, SIGPIPE);
    ASSERT(pthread_sigmask(SIG_BLOCK, &pipe_only, NULL) == 0);
    crash_guard_thread();
    if (!atomic_load_explicit(&l->stop, memory_order_acquire)) {
        l->thread = pthread_self();
        l->watchdog.cpu = (struct cpu_watch){0};
        l->watchdog.cpu_ns = cpu_watch_read_ns(&l->watchdog.cpu);
        turn_meter_begin(&l->meter, uv_now(&l->uv));
        (void)uv_run(&l->uv, UV_RUN_DEFAULT);
        l->thread = 0;
    }
    run_inbox(l); /* what was posted before the stop may still add a stop hook */
    l->stopped = true;
    for (struct loop_hook *h = l->stop_hooks; h != NULL; h = h->next) {
        h->run(l, h->arg);
    }
    run_inbox(l);
    cancel_jobs(l);
    /* Closed handles report back. The loop's own stay open, so that posts remain safe until
     * loop_destroy. */
    (void)uv_run(&l->uv, UV_RUN_NOWAIT);
}

void loop_destroy(struct loop **lp)
{
    struct loop *l = *lp;
    if (l == NULL) {
        return;
    }
    *lp = NULL;
    run_inbox(l); /* completions that came after the last turn still own their items */
    uv_close((uv_handle_t *)&l->bell, NULL);
    uv_close((uv_handle_t *)&l->prepare, NULL);
    uv_close((uv_handle_t *)&l->check, NULL);
    uv_close((uv_handle_t *)&l->idle, NULL);
    uv_close((uv_handle_t *)&l->alarm, NULL);
    do { /* a job that ends only now may post an item, and that may start a job */
        (void)uv_run(&l->uv, UV_RUN_DEFAULT);
    } while (run_inbox(l));
    ASSERT(uv_loop_close(&l->uv) == 0);
    (void)close(l->bell_fd);
    queue_deinit(&l->inbox);
    free(l->heap);
    free(l);
}

void loop_stop(struct loop *l)
{
    atomic_store_explicit(&l->stop, true, memory_order_release);
    (void)eventfd_write(l->bell_fd, 1);
}

unsigned loop_number(const struct loop *l)
{
    return l->number;
}

struct uv_loop_s *loop_uv(struct loop *l)
{
    return &l->uv;
}

void loop_post(struct loop *l, struct loop_item *item)
{
    queue_push_list(&l->inbox, &item->node, &item->node, 1);
}

void loop_post_list(struct loop *l, struct loop_item *first, struct loop_item *last, size_t n)
{
    queue_push_list(&l->inbox, &first->node, &last->node, n);
}

uint64_t loop_now_ms(const struct loop *l)
{
    return uv_now(&l->uv) + l->skipped_ms;
}

uint64_t loop_turn_ms(const struct loop *l)
{
    uint64_t now = uv_hrtime() / 1000000u;
    return now - uv_now(&l->uv); /* of the same clock */
}

bool loop_quota_take(const struct loop *l, struct loop_quota *quota, unsigned n_max)
{
    if (quota->poll != l->n_polls) {
        *quota = (struct loop_quota){.poll = l->n_polls};
    }
    bool has_room = quota->n_taken < n_max;
    quota->n_taken += has_room;
    return has_room;
}

void loop_skip(struct loop *l, uint64_t ms)
{
    l->skipped_ms += ms;
    fire_due(l);
    run_hooks(l);
}

static void append_hook(struct loop_hook **list, struct loop_hook *h)
{
    while (*list != NULL) {
        list = &(*list)->next;
    }
    h->next = NULL;
    *list = h;
}

void loop_hook_add(struct loop *l, struct loop_hook *h)
{
    append_hook(&l->hooks, h);
}

void loop_hook_add_last(struct loop *l, struct loop_hook *h)
{
    append_hook(&l->last_hooks, h);
}

void loop_hook_add_stop(struct loop *l, struct loop_hook *h)
{
    if (l->stopped) {
        h->run(l, h->arg);
        return;
    }
    append_hook(&l->stop_hooks, h);
}

static void unlink_hook(struct loop_hook **list, const struct loop_hook *h)
{
    for (; *list != NULL; list = &(*list)->next) {
        if (*list == h) {
            *list = h->next;
            return;
        }
    }
}

void loop_hook_remove(struct loop *l, struct loop_hook *h)
{
    unlink_hook(&l->hooks, h);
    unlink_hook(&l->last_hooks, h);
    unlink_hook(&l->stop_hooks, h);
}

void loop_again(struct loop *l)
{
    l->again = true;
}
