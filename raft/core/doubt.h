/* doubt.h - the recovery of a member that may have forgotten votes and acknowledgements.
 *
 * What        Raft assumes that no member forgets either. A member whose log is damaged or empty
 *             is therefore "in doubt": its votes are restricted until it has caught up. This module
 *             has those states, and the way back to full membership. It uses only etcd's own
 *             messages, so the leader may be any etcd or Pintle. For a loss that the member cannot
 *             see, there is positions.h.
 * Callers     raft/member; tools that read a hard state.
 * Thread      the owner of the struct raft.
 * Invariants  The state is stored in place of the vote in the hard state, so it survives restarts.
 *             A lost member counts for no commit and no read until a quorum without it has
 *             confirmed the leader, or the leader's state shows that it has never run. It casts no
 *             vote until it has caught up, except for the other one of two voters.
 * Source      raft/README.md, "A member that lost its log", argues the safety.
 */
#ifndef RAFT_CORE_DOUBT_H
#define RAFT_CORE_DOUBT_H

#include "raft/core/raft.h"

/* The numbers are written to the log (raft_doubt_vote), so they must not change. A log of release
 * 0.7 may have a 2, which counts as a vote that is spent. */
enum raft_doubt {
    RAFT_DOUBT_NONE = 0,
    RAFT_DOUBT_FOUNDER = 1, /* it began empty to found a cluster, and knows of none */
    RAFT_DOUBT_LOST = 3, /* it began empty in a cluster, or has lost an unknown part of its log */
    /* It has committed entries that the leader contradicts. This state never ends. */
    RAFT_DOUBT_FORKED = 4,
};

/* In reject_hint of MsgPreVote and MsgVote, where etcd does not read it: the candidate and the
 * receiver are the only voters. */
#define RAFT_HINT_PAIR 1u

/* The reserved value of a hard state's vote that records `doubt`, which must not be NONE. */
uint64_t raft_doubt_vote(enum raft_doubt doubt);
/* The state that a hard state's vote records; NONE for an ordinary vote. */
enum raft_doubt raft_doubt_of_vote(uint64_t vote);

/* The member's current state; NONE for a full member. */
enum raft_doubt raft_doubt(const struct raft *r);
/* Whether the member is lost, but has learned the term from which on it may accept entries
 * again. */
bool raft_doubt_refilling(const struct raft *r);
/* Whether the member is lost, and takes no entries until a quorum has confirmed a leader. */
bool raft_doubt_seeks_leader(const struct raft *r);
/* Whether the member is lost, but has caught up far enough to know that it has never run. It should
 * then publish itself. */
bool raft_doubt_is_new(const struct raft *r);
/* Call this when the applied state shows that the member has published itself, before raft_applied
 * reports that state. */
void raft_doubt_published(struct raft *r);
/* Call this when `m` shows that the log has lost entries or has forked, as when raft_receive
 * returns ERR_CORRUPT. The member becomes lost or forked. */
void raft_doubt_contradicted(struct raft *r, const struct raft_message *m);
/* Call this when the caller has found that the leader's history lacks committed entries. */
void raft_doubt_fork(struct raft *r);
/* Whether this member and `other` are the only voters, and no unapplied membership change or
 * pending snapshot could alter that. */
bool raft_is_pair(const struct raft *r, uint64_t other);

#endif
