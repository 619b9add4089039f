/* cold.h - the part of a call that waits for the disk, on a worker.
 *
 * What        A loop tries a read first (engine/cold.h). If that meets a cold record, a worker reads.
 * Callers     api/etcd/kv.c.
 * Thread      the call's loop; `run` on a worker.
 * Bound       one piece of work for each call.
 */
#ifndef API_ETCD_COLD_H
#define API_ETCD_COLD_H

#include "api/etcd/internal.h"

/* Run `run`, and then `done` on the loop. Until then the call's memory stays, but the call may end.
 * `done` gets the result of `run`, or ERR_STOPPED if the loop stopped before it began. */
void cold_work(struct grpc_call *c, enum err (*run)(void *arg), void (*done)(void *arg, enum err e),
               void *arg);

#endif
