/* workers.h - threads for costly jobs, at which the connections take turns.
 *
 * What        Jobs wait in a line for each connection, and the threads take one job from each line
 *             in turn. A thread starts when a job finds none idle.
 * Callers     api/etcd, for passwords and the signatures of tokens.
 * Thread      any loop's, except for workers_stop.
 * Invariants  A connection gets half of the bytes that the others leave, so it cannot shut them
 *             out. A job that was accepted is either withdrawn, or its `done` runs once.
 */
#ifndef API_HTTP_WORKERS_H
#define API_HTTP_WORKERS_H

#include <sys/queue.h>

#include "api/http/loop.h"
#include "base/clock.h"

struct workers; /* opaque */

struct worker_job {
    /* Set by the owner. */
    void (*run)(struct worker_job *job);  /* on a worker */
    void (*done)(struct worker_job *job); /* afterwards, on `loop` */
    struct loop *loop;
    const void *connection; /* only compared */
    size_t bytes;           /* that stay in memory because the job waits */
    uint64_t timeout_ms;    /* until its result is useless; may be UINT64_MAX */
    bool is_sequel;         /* it briefly completes an earlier job, so it goes before all lines */
    /* Private. Zero-initialise them. */
    struct loop_item item;
    TAILQ_ENTRY(worker_job) link;
    struct worker_jobs *list; /* NULL: it does not wait */
    struct worker_line *line;
    uint64_t late_ms;
};

/* Borrows `clock` until workers_destroy. */
struct workers *workers_create(const struct clock *clock, unsigned threads_max, size_t bytes_max);
/* Borrows the job until it is withdrawn or done. ERR_BUSY: its connection has had its share of the
 * bytes, or there is no thread and none can start. */
MUST_CHECK enum err workers_submit(struct workers *w, struct worker_job *job);
/* Returns true if the job was waiting. Then neither `run` nor `done` will be called. */
bool workers_withdraw(struct workers *w, struct worker_job *job);
/* Wait for the jobs that run. No other may be waiting, or come later. Their `done` is posted to
 * their loops, so call this before loop_destroy. */
void workers_stop(struct workers *w);
void workers_destroy(struct workers **w);

#endif
