/* positions.h - how a member that has just started learns whether its log is the best that exists.
 *
 * What        A disk that was restored from an older image looks like one that was switched off. So
 *             every start is treated alike: until the member has caught up with a leader, it asks
 *             the other voters for their position, which is the term and index of their last entry.
 *             It supports no candidate, itself included, that is behind a voter that it still hears.
 * Callers     raft/member. The core uses this only with raft_config.detects_loss.
 * Thread      the owner of the struct raft.
 * Invariants  The rule only withholds votes and campaigns, so it cannot make Raft unsafe. A member
 *             that may not campaign gives the position 0, so the best position is a candidate's.
 * Source      raft/README.md, "Every start is treated alike"
 */
#ifndef RAFT_CORE_POSITIONS_H
#define RAFT_CORE_POSITIONS_H

#include "raft/core/raft.h"

/* Bits in reject_hint of a MsgPreVote, beside RAFT_HINT_PAIR. etcd does not read that field there.
 * The value 2 means something else to release 0.7. */
#define RAFT_HINT_POSITION 4u /* it asks for no pre-vote, and only gives the sender's position */
#define RAFT_HINT_QUESTION 8u /* the sender also wants the receiver's position */

/* Whether `m` only gives a position. Its term is the sender's own. */
bool raft_is_position(const struct raft_message *m);

/* Call it when connections to `id` are refused. Its answer is then neither awaited nor binding. */
void raft_report_gone(struct raft *r, uint64_t id);

/* The member with the best position, if that keeps this member from campaigning; otherwise
 * RAFT_NONE. */
uint64_t raft_member_ahead(const struct raft *r);

#endif
