/* bound.h - proposals that are bound to one term.
 *
 * What        A plain MsgProp has no term. Any member may hold or forward it, so it can commit at
 *             any later time. A bound one carries the sender's term, and only the leader of that
 *             term appends it. A sender that applies an entry of a later term without having met
 *             its proposal therefore knows that the proposal is lost.
 *
 *             Within the term, a sender may send the same entries again. The leader then drops
 *             those that its log already has. It compares their data, which must be unique.
 * Callers     raft/member proposes; raft.c hands over what arrives.
 * Thread      that of the struct raft.
 * Source      docs/decisions/0031-writes-in-flight.md
 */
#ifndef RAFT_CORE_BOUND_H
#define RAFT_CORE_BOUND_H

#include "raft/core/raft.h"

/* As raft_propose, but the entries get the present term or never enter a log. `again`: they were
 * proposed in this term before and are not applied yet. Only a follower may say so, and only to a
 * leader that drops duplicates; etcd does not. */
MUST_CHECK enum err raft_propose_bound(struct raft *r, const struct raft_entry *entries, size_t n,
                                       bool again);

/* raft_receive's part for a checked MsgProp with a term. It is never forwarded and changes no
 * term. Errors: those of raft_propose on a leader; the caller may then offer it again. */
MUST_CHECK enum err raft_receive_bound(struct raft *r, const struct raft_message *m);

#endif
