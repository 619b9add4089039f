/* cold.h - moves the slow parts of a call off its event loop, and makes it wait for memory.
 *
 * What        A loop tries each read itself first (engine/cold.h). If the read is long, or meets a
 *             "cold" record, whose page is not in memory, a worker thread repeats it. Work that
 *             takes much memory first reserves that in the budget of calls
 *             (docs/reference/budgets.md).
 * Callers     api/etcd.
 * Thread      the call's loop; `run` on a worker.
 * Bound       one piece of work for each call.
 */
#ifndef API_ETCD_COLD_H
#define API_ETCD_COLD_H

#include "api/etcd/internal.h"
#include "engine/effort.h"

#define COLD_READ_BYTES (128u << 10) /* reserved for a read's stack and a small reply */
/* The least that a transaction, a hash or a long sort reserves. */
#define COSTLY_READ_BYTES (512u << 10)
#define UNSIZED_REPLY_BYTES                                                                        \
    (8u << 20) /* reserved for a reply that is built whole before its size is known */

/* Runs the short function `run` on a worker, and then `done` on the loop. The call's memory stays
 * valid until then, although the call may end meanwhile. `done` gets the result of `run`, or
 * ERR_STOPPED if the loop stopped before `run` began. */
void cold_work(struct grpc_call *c, enum err (*run)(void *arg), void (*done)(void *arg, enum err e),
               void *arg);
/* The same for a read of any length (api/store/paced_work.h), which first waits until it can reserve
 * `bytes`. `done` may also get ERR_CANCELED if the call has ended, and ERR_TOO_MANY_REQUESTS; that
 * may come before this function returns. */
void cold_read(struct grpc_call *c, size_t bytes, enum err (*run)(void *arg, struct effort *effort),
               void (*done)(void *arg, enum err e), void *arg);

/* Reserves `bytes` in the budget of calls and calls `next`, either at once or when that much is
 * free. `next` is not called if the call has ended by then. If too many calls are waiting already,
 * this one ends with "too many requests". */
void with_room(struct grpc_call *c, size_t bytes, void (*next)(struct grpc_call *c, void *message),
               void *message);

#endif
