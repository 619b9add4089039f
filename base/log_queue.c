/* log_queue.c - see log_queue.h.
 *
 * Lines are numbered from 1. `n_done` is the number of the last line that the writer has finished,
 * so a waiter needs only its own number.
 */
#include "base/log_queue.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/condition.h"
#include "base/crash.h"
#include "base/metrics.h"

#define NS_PER_MS INT64_C(1000000)
#define NS_PER_S INT64_C(1000000000)
/* Beyond this many, an output gets no queue, and callers write to it themselves. */
#define QUEUES_MAX (LOG_OUTPUTS_MAX + 4u)
#define STACK_BYTES (256u << 10) /* of a writer; so small that it never gets a huge page */
#define WAIT_MIN_NS NS_PER_MS    /* with a smaller budget, a caller does not wait */

struct line {
    struct line *next;
    uint64_t number;
    enum log_level level;
    size_t len;
    uint8_t text[];
};

struct log_queue {
    /* Under the table's lock; constant while the queue is open. */
    unsigned n_users;
    struct log_output *output; /* owned; only the writer changes it */
    int standard_fd;           /* -1: the output is no standard stream */
    log_gap_fn describe_gap;
    pthread_t writer;

    /* `lock` guards these, and is never held across a write. */
    pthread_mutex_t lock;
    pthread_cond_t work, progress;
    struct line *first, *last;
    TAILQ_HEAD(, log_waiter) waiters; /* in the order of their numbers, all above n_done */
    size_t held_bytes, held_bytes_max;
    uint64_t last_lost;    /* the highest number of a line that was dropped or not written */
    uint64_t n_unreported; /* lines that were lost and that no gap line has reported yet */
    int64_t budget_ns, budget_at_ns;
    bool closing;

    /* Any thread, and signal handlers. */
    _Atomic pid_t process; /* the pid in which the writer runs; 0: the slot is free */
    _Atomic uint64_t n_added, n_done;
    _Atomic uint64_t n_losses;        /* since the last log_queue_take_losses */
    _Atomic int64_t writing_since_ns; /* 0: no write is under way */
};

/* A global, because a failed assertion and a signal handler have to find the queues. Slots are
 * never freed, so a flush needs no lock. */
static struct {
    pthread_mutex_t lock;
    bool flushes_at_exit;
    _Atomic uint64_t n_dropped;
    struct log_queue queues[QUEUES_MAX];
} log_queues = {.lock = PTHREAD_MUTEX_INITIALIZER};

static int64_t now_ns(void)
{
    return (int64_t)clock_now_ns(clock_real());
}

static struct timespec timespec_of(int64_t ns)
{
    return (struct timespec){(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
}

static bool has_writer(const struct log_queue *q)
{
    pid_t process = q->process;
    return process != 0 && process == getpid();
}

static struct line *take_first(struct log_queue *q)
{
    struct line *line = q->first;
    q->first = line->next;
    q->held_bytes -= sizeof(*line) + line->len;
    return line;
}

/* Under the lock. */
static void note_loss(struct log_queue *q, uint64_t number)
{
    if (number > q->last_lost) {
        q->last_lost = number;
    }
    q->n_unreported++;
    q->n_losses++;
    log_queues.n_dropped++;
}

/* --- the writer --- */

/* Writes the line that says how many lines were lost. Returns 0, or `n_missing` if that write has
 * failed too, so that the next one reports them. */
static uint64_t report_gap(struct log_queue *q, uint64_t n_missing)
{
    if (n_missing == 0 || q->describe_gap == NULL) {
        return 0;
    }
    struct bytes gap = {0};
    q->describe_gap(n_missing, &gap);
    bool written = log_output_write(q->output, LOG_WARN, clock_real(), &gap);
    bytes_deinit(&gap);
    return written ? 0 : n_missing;
}

/* Under the lock. */
static void tell_waiters(struct log_queue *q)
{
    struct log_waiter *waiter;
    while ((waiter = TAILQ_FIRST(&q->waiters)) != NULL && waiter->number <= q->n_done) {
        TAILQ_REMOVE(&q->waiters, waiter, link);
        waiter->done(waiter);
    }
}

static void *run_writer(void *arg)
{
    struct log_queue *q = arg;
    pthread_mutex_lock(&q->lock);
    while (q->first != NULL || !q->closing) {
        if (q->first == NULL) {
            pthread_cond_wait(&q->work, &q->lock);
            continue;
        }
        struct line *line = take_first(q);
        uint64_t number = line->number;
        uint64_t n_missing = q->n_unreported;
        q->n_unreported = 0;
        pthread_mutex_unlock(&q->lock);

        q->writing_since_ns = now_ns();
        n_missing = report_gap(q, n_missing);
        const struct bytes text = {.data = line->text, .len = line->len};
        bool written = log_output_write(q->output, line->level, clock_real(), &text);
        free(line);
        q->writing_since_ns = 0;

        pthread_mutex_lock(&q->lock);
        q->n_unreported += n_missing;
        if (!written) {
            note_loss(q, number);
        }
        q->n_done = number;
        tell_waiters(q);
        pthread_cond_broadcast(&q->progress);
    }
    pthread_mutex_unlock(&q->lock);
    log_output_close(q->output); /* Closing can hang as a write can, so the writer does it. */
    free(q->output);
    return NULL;
}

/* Starts the writer with signals blocked. Other threads wait for some of them, and a SIGPIPE from a
 * closed output would end the process. */
static bool start_writer(struct log_queue *q)
{
    const sigset_t all = crash_blockable_signals();
    sigset_t before;
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = pthread_create(&q->writer, &attributes, run_writer, q) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    if (started) {
        (void)pthread_setname_np(q->writer, "log output");
    }
    return started;
}

/* --- callers --- */

/* Waits until line `number` is written, but no longer than the waiting budget allows. The budget is
 * a token bucket that LOG_WAIT_PERCENT of the elapsed time refills. A slow output uses it up, and a
 * write that is stuck is not waited for at all. The caller holds the queue's lock. */
static void await_line(struct log_queue *q, uint64_t number)
{
    const int64_t burst_ns = LOG_WAIT_BURST_MS * NS_PER_MS;
    int64_t since_ns = q->writing_since_ns;
    int64_t began_ns = now_ns();
    q->budget_ns += (began_ns - q->budget_at_ns) / 100 * LOG_WAIT_PERCENT;
    q->budget_ns = q->budget_ns < burst_ns ? q->budget_ns : burst_ns;
    q->budget_at_ns = began_ns;
    if (q->budget_ns < WAIT_MIN_NS || (since_ns != 0 && began_ns - since_ns > burst_ns)) {
        return;
    }
    const struct timespec until = timespec_of(began_ns + q->budget_ns);
    while (q->n_done < number && pthread_cond_timedwait(&q->progress, &q->lock, &until) == 0) {
    }
    q->budget_ns -= now_ns() - began_ns;
    /* The debt is bounded, because the wait may have been very long, as across a SIGSTOP. */
    q->budget_ns = q->budget_ns > -burst_ns ? q->budget_ns : -burst_ns;
}

static void write_directly(struct log_output output, enum log_level level, struct slice line)
{
    const struct bytes text = {.data = (uint8_t *)(uintptr_t)line.data, .len = line.len};
    /* A failure to log cannot be reported anywhere. */
    (void)log_output_write(&output, level, clock_real(), &text);
}

/* Queues a line and returns its number, or 0 if there is no memory. It uses plain malloc, because
 * xalloc would log its failure and so call this function again. */
static uint64_t enqueue(struct log_queue *q, enum log_level level, struct slice text, bool waits)
{
    struct line *line = malloc(sizeof(*line) + text.len);
    if (line == NULL) {
        q->n_losses++;
        log_queues.n_dropped++;
        return 0;
    }
    memcpy(line->text, text.data, text.len);
    line->next = NULL;
    line->level = level;
    line->len = text.len;

    pthread_mutex_lock(&q->lock);
    q->held_bytes += sizeof(*line) + text.len;
    while (q->first != NULL && q->held_bytes > q->held_bytes_max) {
        note_loss(q, q->first->number);
        free(take_first(q));
    }
    uint64_t number = ++q->n_added;
    line->number = number;
    *(q->first == NULL ? &q->first : &q->last->next) = line;
    q->last = line;
    pthread_cond_signal(&q->work);
    if (waits) {
        await_line(q, number);
    }
    pthread_mutex_unlock(&q->lock);
    return number;
}

void log_queue_set_limit(struct log_queue *queue, size_t bytes_max)
{
    pthread_mutex_lock(&queue->lock);
    queue->held_bytes_max = bytes_max;
    pthread_mutex_unlock(&queue->lock);
}

uint64_t log_queue_add(struct log_queue *queue, enum log_level level, struct slice line)
{
    /* In the child of a fork there is no writer thread, so the line is written directly. The child
     * must not rotate the file, because a thread of the parent may have held the file's lock at the
     * fork. */
    if (!has_writer(queue)) {
        bool is_journal = queue->output->kind == LOG_OUT_JOURNAL;
        const struct log_output plain = {.kind = is_journal ? LOG_OUT_JOURNAL : LOG_OUT_FD,
                                         .fd = queue->output->fd};
        write_directly(plain, level, line);
        return 0;
    }
    return enqueue(queue, level, line, true);
}

uint64_t log_queue_post(struct log_queue *queue, enum log_level level, struct slice line)
{
    return enqueue(queue, level, line, false);
}

bool log_queue_wait_begin(struct log_queue *queue, struct log_waiter *waiter)
{
    pthread_mutex_lock(&queue->lock);
    waiter->number = queue->n_added;
    bool waits = waiter->number > queue->n_done;
    if (waits) {
        TAILQ_INSERT_TAIL(&queue->waiters, waiter, link);
    }
    pthread_mutex_unlock(&queue->lock);
    return waits;
}

bool log_queue_wait_cancel(struct log_queue *queue, struct log_waiter *waiter)
{
    pthread_mutex_lock(&queue->lock);
    bool waits = waiter->number > queue->n_done;
    if (waits) {
        TAILQ_REMOVE(&queue->waiters, waiter, link);
    }
    pthread_mutex_unlock(&queue->lock);
    return waits;
}

enum log_line_state log_queue_state_of(struct log_queue *queue, uint64_t number)
{
    enum log_line_state state = LOG_LINE_WAITS;
    pthread_mutex_lock(&queue->lock);
    if (number <= queue->last_lost) {
        state = LOG_LINE_LOST;
    } else if (number <= queue->n_done) {
        state = LOG_LINE_WRITTEN;
    }
    pthread_mutex_unlock(&queue->lock);
    return state;
}

uint64_t log_queue_take_losses(struct log_queue *queue)
{
    return atomic_exchange(&queue->n_losses, 0);
}

/* Returns whether all that the queue held is written. */
static bool flush(const struct log_queue *q, int64_t deadline_ns)
{
    const struct timespec pause = timespec_of(NS_PER_MS);
    uint64_t number = q->n_added;
    while (q->n_done < number) {
        int64_t since_ns = q->writing_since_ns;
        if ((since_ns != 0 && now_ns() - since_ns > LOG_STALL_MS * NS_PER_MS) ||
            now_ns() > deadline_ns) {
            return false;
        }
        (void)nanosleep(&pause, NULL);
    }
    return true;
}

void log_queue_flush_within(unsigned ms)
{
    int64_t deadline_ns = now_ns() + ms * NS_PER_MS;
    for (size_t i = 0; i < QUEUES_MAX; i++) {
        if (has_writer(&log_queues.queues[i])) {
            /* lines that are left at the deadline are lost */
            (void)flush(&log_queues.queues[i], deadline_ns);
        }
    }
}

void log_queue_flush_all(void)
{
    log_queue_flush_within(LOG_FLUSH_MS_MAX);
}

/* Under the table's lock. */
static struct log_queue *find_shared(int standard_fd)
{
    for (size_t i = 0; i < QUEUES_MAX && standard_fd >= 0; i++) {
        struct log_queue *q = &log_queues.queues[i];
        if (has_writer(q) && q->n_users > 0 && q->standard_fd == standard_fd) {
            return q;
        }
    }
    return NULL;
}

static bool has_any_writer(void)
{
    bool found = false;
    for (size_t i = 0; i < QUEUES_MAX; i++) {
        found = found || has_writer(&log_queues.queues[i]);
    }
    return found;
}

void log_queue_last_words(const char *text)
{
    bool queued = false;
    /* In the child of a fork there are no writers, and the lock may have been held at the fork, so
     * it must not be taken there. */
    if (has_any_writer()) {
        pthread_mutex_lock(&log_queues.lock);
        struct log_queue *q = find_shared(STDERR_FILENO);
        queued = q != NULL && enqueue(q, LOG_FATAL, slice_str(text), true) != 0;
        pthread_mutex_unlock(&log_queues.lock);
        log_queue_flush_all();
    }
    if (!queued) {
        write_directly((struct log_output){.fd = STDERR_FILENO}, LOG_FATAL, slice_str(text));
    }
}

/* --- opening and closing --- */

/* Under the table's lock. */
static struct log_queue *start(struct log_output *output, int standard_fd, log_gap_fn describe_gap)
{
    struct log_queue *q = log_queues.queues;
    while (q->process != 0) {
        if (++q == log_queues.queues + QUEUES_MAX) {
            return NULL;
        }
    }
    q->output = output;
    q->standard_fd = standard_fd;
    q->describe_gap = describe_gap;
    q->n_unreported = 0;
    q->budget_ns = LOG_WAIT_BURST_MS * NS_PER_MS;
    q->n_losses = 0;
    q->held_bytes_max = LOG_QUEUE_BYTES_MAX;
    q->closing = false;
    TAILQ_INIT(&q->waiters);
    pthread_mutex_init(&q->lock, NULL);
    pthread_cond_init(&q->work, NULL);
    condition_init(&q->progress);
    if (!start_writer(q)) {
        return NULL;
    }
    output->waits_for_room = true;
    q->process = getpid();
    log_queues.flushes_at_exit = log_queues.flushes_at_exit || atexit(log_queue_flush_all) == 0;
    return q;
}

struct log_queue *log_queue_open(struct log_output **output, log_gap_fn describe_gap)
{
    int standard_fd = (*output)->owned ? -1 : (*output)->fd;
    pthread_mutex_lock(&log_queues.lock);
    struct log_queue *q = find_shared(standard_fd);
    if (q != NULL) {
        free(*output);
    } else {
        q = start(*output, standard_fd, describe_gap);
    }
    if (q != NULL) {
        q->n_users++;
        *output = NULL;
    }
    pthread_mutex_unlock(&log_queues.lock);
    return q;
}

void log_queue_close(struct log_queue **queue)
{
    struct log_queue *q = *queue;
    *queue = NULL;
    if (q == NULL || !has_writer(q)) {
        return;
    }
    bool flushed = flush(q, now_ns() + LOG_FLUSH_MS_MAX * NS_PER_MS);
    pthread_mutex_lock(&log_queues.lock);
    bool is_last = --q->n_users == 0;
    pthread_mutex_unlock(&log_queues.lock);
    if (!is_last) {
        return;
    }
    pthread_mutex_lock(&q->lock);
    q->closing = true;
    pthread_cond_signal(&q->work);
    pthread_mutex_unlock(&q->lock);

    /* The deadline is on the wall clock, because the sanitizers do not know pthread_clockjoin_np,
     * which could use the monotonic one. */
    struct timespec until = timespec_of((int64_t)clock_wall_ns(clock_real()));
    until.tv_sec += LOG_STALL_MS / 1000;
    if (!flushed || pthread_timedjoin_np(q->writer, NULL, &until) != 0) {
        /* The writer is stuck and may still use the queue, so its slot is never reused. */
        pthread_detach(q->writer);
        return;
    }
    pthread_cond_destroy(&q->progress);
    pthread_cond_destroy(&q->work);
    pthread_mutex_destroy(&q->lock);
    q->process = 0;
}

uint64_t log_queue_dropped(void)
{
    return log_queues.n_dropped;
}

static double dropped_lines(void *arg)
{
    (void)arg;
    return (double)log_queue_dropped();
}

void log_queue_register_metrics(struct metrics *metrics)
{
    metrics_callback(metrics, "pintle_log_dropped_lines_total",
                     "Log lines that were lost because an output was blocked or failed.", NULL, 1,
                     dropped_lines, NULL);
}
