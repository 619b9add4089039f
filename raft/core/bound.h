/* bound.h - proposals that are bound to one term, so that a lost one can be repeated safely.
 *
 * What        A plain MsgProp has no term. Any member may hold or forward it, so it can commit at
 *             any later time. A bound one carries the sender's term, and only the leader of that
 *             term appends it. A sender that applies an entry of a later term, and has not applied
 *             its proposal before, therefore knows that the proposal is lost.
 *             Within the term, a sender may send the same entries again. The leader then drops
 *             those that its log already has. It compares their data, which must be unique.
 * Callers     raft/member proposes; raft_receive passes on the bound proposals that arrive.
 * Thread      the one that owns the struct raft.
 * Source      raft/README.md, "Repeating a proposal"
 */
#ifndef RAFT_CORE_BOUND_H
#define RAFT_CORE_BOUND_H

#include "raft/core/raft.h"

/* As raft_propose, but the entries are appended in the current term or never. `again` says that
 * they were already proposed in this term and are not applied yet. Only a follower may set it, and
 * only towards a leader that drops duplicates, which etcd does not. */
MUST_CHECK enum err raft_propose_bound(struct raft *r, const struct raft_entry *entries, size_t n,
                                       bool again);

/* Handles a well-formed MsgProp that carries a term. It is dropped unless this member leads that
 * term; it is never forwarded, and never raises this member's term. The errors are those of
 * raft_propose on a leader, after which the caller may offer the message again. A conf change also
 * gets ERR_BUSY while its sender has applied the previous one and the leader has not. */
MUST_CHECK enum err raft_receive_bound(struct raft *r, const struct raft_message *m);

#endif
