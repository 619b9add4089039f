/* renew.h - lease renewals on the leader.
 *
 * What        An acknowledged renewal promises that the lease lives for its TTL from the moment at
 *             which the client sent it, under this leader and under every later one.
 * Callers     raft/member.
 * Thread      the member loop.
 * Invariants  A later leader gives a lease its TTL, or its checkpoint, and one election timeout.
 *             So a renewal is acknowledged only when
 *             - no later leader existed RENEW_TRUST_MS before it was sent, and
 *             - the log holds no checkpoint of the lease that a committed entry has not cleared.
 * Source      docs/decisions/0048-lease-promises.md
 */
#ifndef RAFT_MEMBER_RENEW_H
#define RAFT_MEMBER_RENEW_H

#include "raft/member/member.h"

/* How long a read round vouches for this leader; at most half an election timeout. */
#define RENEW_TRUST_MS 250u
#define LEASE_CHECKPOINT_MIN_S 300 /* only leases with more left get a checkpoint, as in etcd */

/* Take a MEMBER_RENEW. */
void renew_begin(struct member *m, struct member_op *op);

/* Whether `op` can go on before the round's index is applied. It must if it can, because leases
 * expire also while applying stands still. */
bool renew_is_ready(const struct member *m, const struct member_op *op);

/* A read round that began after `op` was taken is over. */
void renew_confirmed(struct member *m, struct member_op *op);

/* Answer the renewals whose checkpoints are cleared. After each turn's applies. */
void renew_turn(struct member *m);

#endif
