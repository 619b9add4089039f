/* watchdog.h - tells of turns that keep a loop from its other work.
 *
 * What        A turn that takes longer than LOOP_SLOW_TURN_MS is logged and counted, with the piece
 *             of work that took longest among those that were named. The time is that on the
 *             clock, so a process that is short of CPU has slow turns too. The log line and a gauge
 *             of the longest turn also give the thread's CPU time, which leaves out all waiting.
 * Callers     tools/pintle-kube watches; api/task and the controllers name their work;
 *             tools/pintle only measures.
 * Thread      the loop's. Defined in loop.c.
 */
#ifndef API_HTTP_WATCHDOG_H
#define API_HTTP_WATCHDOG_H

#include "api/http/loop.h"
#include "base/log.h"
#include "base/metrics.h"

#define LOOP_SLOW_TURN_MS 100u
#define LOOP_CPU_PRECISION_MS 2u   /* the thread's clock is read at most this often */
#define LOOP_BLAME_NS_MIN 1000000u /* shorter work is not worth naming */
#define LOOP_BLAME_BYTES 160u      /* a longer name is cut */

/* `name`, `log` and `metrics` are borrowed until the loop has stopped. */
void loop_watch(struct loop *l, const char *name, struct logger *log, struct metrics *metrics);
/* Counts long turns, from one poll to the next, as base/turn_meter.h says, and logs nothing. Call
 * it before loop_run. `metrics` is borrowed until the loop has stopped. */
void loop_measure(struct loop *l, const char *name, struct metrics *metrics);
/* `work`, which is copied, has just held the loop for `took_ns`. */
void loop_blame(struct loop *l, const char *work, uint64_t took_ns);

#endif
