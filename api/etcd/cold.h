/* cold.h - the parts of a call that wait: for the disk on a worker, or for room in the budget.
 *
 * What        A loop tries a read first (engine/cold.h). If that is long or meets a cold record, a
 *             worker reads.
 * Callers     api/etcd.
 * Thread      the call's loop; `run` on a worker.
 * Bound       one piece of work for each call.
 */
#ifndef API_ETCD_COLD_H
#define API_ETCD_COLD_H

#include "api/etcd/internal.h"
#include "engine/effort.h"

#define COLD_READ_BYTES (128u << 10)   /* what a read's stack and a small reply take */
#define COSTLY_READ_BYTES (512u << 10) /* the least that txns, hashes and long sorts reserve */
#define UNSIZED_REPLY_BYTES                                                                        \
    (8u << 20) /* reserved for a reply that is built whole before its size is known */

/* For work that is short. Run `run`, and then `done` on the loop. Until then the call's memory stays, but the call may end.
 * `done` gets the result of `run`, or ERR_STOPPED if the loop stopped before it began. */
void cold_work(struct grpc_call *c, enum err (*run)(void *arg), void (*done)(void *arg, enum err e),
               void *arg);
/* The same for a read of any length (api/store/paced_work.h), which first waits until it can reserve
 * `bytes`. `done` may also get ERR_CANCELED if the call has ended, and ERR_TOO_MANY_REQUESTS; that
 * may come before this function returns. */
void cold_read(struct grpc_call *c, size_t bytes, enum err (*run)(void *arg, struct effort *effort),
               void (*done)(void *arg, enum err e), void *arg);

/* Reserve `bytes` and call `next`, at once or when the budget has room, unless the call has ended by
 * then. If too many calls wait, it is refused. */
void with_room(struct grpc_call *c, size_t bytes, void (*next)(struct grpc_call *c, void *message),
               void *message);

#endif
