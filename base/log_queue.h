/* log_queue.h - a bounded queue and a writer thread in front of one log output.
 *
 * What        Keeps a server running while nobody reads its log, or while the log's disk hangs.
 *             A caller waits for its line only within a small budget. With a working output, the
 *             line is therefore out when the call returns, and survives a kill. A full queue drops
 *             its oldest lines, and the writer reports their number where they are missing.
 *             See base/README.md, "The log".
 * Callers     base/log.c; the audit log; code that ends or replaces the process without exit().
 * Thread      any. The child of a fork has no writers, and writes by itself.
 */
#ifndef BASE_LOG_QUEUE_H
#define BASE_LOG_QUEUE_H

#include <sys/queue.h>

#include "base/log_output.h"

#define LOG_QUEUE_BYTES_MAX (1u << 20) /* of one output; over: the oldest lines are dropped */
/* Callers may wait for an output for this long in one burst. */
#define LOG_WAIT_BURST_MS 50u
/* In the long run, they may wait for this share of the time. */
#define LOG_WAIT_PERCENT 2u
/* A flush gives up on an output whose present write has taken this long. */
#define LOG_STALL_MS 2000u
#define LOG_FLUSH_MS_MAX 5000u /* A flush gives up on all outputs after this long. */

struct log_queue;
struct metrics;

/* Appends the line that reports `n_dropped` missing lines. */
typedef void (*log_gap_fn)(uint64_t n_dropped, struct bytes *out);

/* Takes `*output`, which is on the heap. Outputs for the same standard stream share a queue.
 * Returns NULL, and takes nothing, if no thread can be started. `describe_gap` may be NULL. */
struct log_queue *log_queue_open(struct log_output **output, log_gap_fn describe_gap);
/* Flushes first. A writer that is stuck is left behind. Accepts NULL; leaves NULL. */
void log_queue_close(struct log_queue **queue);

/* Replaces LOG_QUEUE_BYTES_MAX for this queue. */
void log_queue_set_limit(struct log_queue *queue, size_t bytes_max);

/* Copies the line. Returns its number, or 0 if it was not queued. */
uint64_t log_queue_add(struct log_queue *queue, enum log_level level, struct slice line);
/* The same, but it does not wait for the line at all. Not for the child of a fork. */
uint64_t log_queue_post(struct log_queue *queue, enum log_level level, struct slice line);

/* For a caller that has to know when lines are out, and must not block its thread. */
struct log_waiter {
    /* The writer calls it with the queue locked, so it must neither block nor log. */
    void (*done)(struct log_waiter *waiter);
    uint64_t number;              /* private */
    TAILQ_ENTRY(log_waiter) link; /* private */
};

/* Arranges a call of waiter->done for when all lines so far have been written or lost. Returns
 * false, and arranges nothing, if they are already. */
bool log_queue_wait_begin(struct log_queue *queue, struct log_waiter *waiter);
/* Takes that back. Returns false if waiter->done has been called. */
bool log_queue_wait_cancel(struct log_queue *queue, struct log_waiter *waiter);

enum log_line_state { LOG_LINE_WAITS, LOG_LINE_WRITTEN, LOG_LINE_LOST };
/* What has become of the line with this number. Only the highest lost number is kept, so a line
 * that was written also counts as lost once a later one is lost. */
enum log_line_state log_queue_state_of(struct log_queue *queue, uint64_t number);
/* How many lines this queue has lost since the last call. */
uint64_t log_queue_take_losses(struct log_queue *queue);

/* Waits until all queues have written what they hold now, within the limits above. exit() does so
 * too. Uses neither the heap nor a lock, so a signal handler may call it. */
void log_queue_flush_all(void);
void log_queue_flush_within(unsigned ms); /* the same, with `ms` for LOG_FLUSH_MS_MAX */

/* Writes `text` to standard error, behind the lines that wait, and flushes. */
void log_queue_last_words(const char *text);

/* Of the whole process: lines that were dropped, or whose write failed. */
uint64_t log_queue_dropped(void);
void log_queue_register_metrics(struct metrics *metrics);

#endif
