/* renew.h - lease renewals on the leader.
 *
 * What        An acknowledged renewal promises that the lease lives for its TTL from the moment at
 *             which the client sent it, under this leader and under every later one.
 * Callers     raft/member.
 * Thread      the member loop.
 * Invariants  A new leader gives each lease its whole TTL, or the remaining time in its last
 *             checkpoint, plus one election timeout. So a renewal is acknowledged only if two
 *             conditions hold.
 *             First, no later leader existed RENEW_TRUST_MS before the renewal was sent, so that a
 *             successor's extra election timeout covers it.
 *             Second, every checkpoint of the lease in the log has been cleared by a committed
 *             entry, so that a successor does not use an older, shorter time.
 * Source      raft/README.md, "Leases"
 */
#ifndef RAFT_MEMBER_RENEW_H
#define RAFT_MEMBER_RENEW_H

#include "raft/member/member.h"

/* For this long after a successful ReadIndex round began, the leader acknowledges renewals without
 * another round. Half an election timeout applies if that is less. */
#define RENEW_TRUST_MS 250u
#define LEASE_CHECKPOINT_MIN_S 300 /* only leases with more left get a checkpoint, as in etcd */

/* Handles a MEMBER_RENEW op, which is answered at once or after a ReadIndex round. */
void renew_begin(struct member *m, struct member_op *op);

/* Whether the renewal can be made without waiting for the round's read index to be applied: this
 * leader keeps the lease timers, and knows the lease. It must not wait needlessly, because leases
 * also expire while a large entry holds up applying. */
bool renew_is_ready(const struct member *m, const struct member_op *op);

/* Renews the lease, once a ReadIndex round has confirmed that this member leads. */
void renew_confirmed(struct member *m, struct member_op *op);

/* Answers the renewals whose checkpoints have been cleared. Call it once a turn, after entries are
 * applied. */
void renew_turn(struct member *m);

#endif
