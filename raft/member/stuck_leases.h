/* stuck_leases.h - the report of expired leases that cannot be revoked.
 *
 * What        A lease is stuck while the tombstones of its keys would not fit the leader's disk or
 *             memory (room.h). Its keys stay, and so do its locks, until an operator acts.
 * Callers     duties_lease.c writes the report; api/etcd reads it for Status.
 * Thread      any.
 * Invariants  Only the leader has stuck leases. Applying an entry never looks at them.
 */
#ifndef RAFT_MEMBER_STUCK_LEASES_H
#define RAFT_MEMBER_STUCK_LEASES_H

#include <stdint.h>

struct member;

/* The id of one stuck lease, or 0 if there is none. */
int64_t member_stuck_lease(const struct member *m);

#endif
