/* slots.h - long work takes turns, so that a crowd of lists cannot crowd out everything else.
 *
 * What        Work that grows with the data calls slots_pace between its pieces. A task's first
 *             small piece is free. For more it needs one of its loop's few work slots.
 *             See api/kube/README.md, "Work slots".
 *             slot_queue.h decides; this is its shell.
 * Callers     storage_scan, for every scan; other loops over many objects or bytes. api/kube/serve
 *             says whom a task works for.
 * Thread      the task's loop.
 * Invariants  A task keeps its slot only while it runs or reads from the store. Any other wait,
 *             as for a client, a commit or a lock, and the task's end give the slot back.
 *             Only a remote client's request is refused, and only before its reply has begun.
 */
#ifndef API_KUBE_STORAGE_SLOTS_H
#define API_KUBE_STORAGE_SLOTS_H

#include "api/kube/storage/storage.h"

#define SLOTS_FREE_BYTES ((size_t)64 << 10) /* work of up to this size needs no slot */

/* Call it before each piece of work, of about a millisecond at most. It is cheap, and may suspend.
 * `left_bytes` estimates what is still to be read, converted or compressed, with this piece.
 * Fails with 429 if the request cannot be served in time, and with 504 if its time is over or its
 * client has gone. In a task that serves no request it never fails. */
struct kube_status *slots_pace(const struct storage_call *call, size_t left_bytes);
/* As slots_pace, but without a new estimate, for pieces that an earlier `left_bytes` has
 * included. */
struct kube_status *slots_proceed(const struct storage_call *call);

/* --- for the rest of api/kube/storage --- */

struct slots *slots_create(struct loop *loop);
/* Call it after every task has returned. */
void slots_destroy(struct slots **slots);
/* Waits for an answer of the store as task_await does, but the task keeps its work slot
 * meanwhile. */
void slots_await_store(struct task *task, const bool *done);
/* Give the task's slot back, if it has one. The next slots_pace asks for it again. */
void slots_step_aside(struct task *task);

#endif
