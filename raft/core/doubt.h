/* doubt.h - a member that may have forgotten its votes and acknowledgements.
 *
 * What        The states of such a member, and the way back to full membership. Only etcd's own
 *             messages are used, so the leader may be any etcd or Pintle.
 * Callers     raft/member; tools that read a hard state.
 * Thread      the owner of the struct raft.
 * Invariants  A doubt is stored in place of the vote in the hard state, so it survives restarts.
 *             A lost member counts for no commit and no read until a quorum without it has
 *             confirmed the leader. It casts no vote until it holds an entry of a later term.
 * Source      docs/decisions/0013-members-that-lost-data.md has the safety argument.
 */
#ifndef RAFT_CORE_DOUBT_H
#define RAFT_CORE_DOUBT_H

#include "raft/core/raft.h"

/* Election timeouts for which an unproven member holds up an election that needs its vote. */
#define RAFT_UNPROVEN_TIMEOUTS 10u

/* The numbers are on disk. */
enum raft_doubt {
    RAFT_DOUBT_NONE = 0,
    RAFT_DOUBT_FOUNDER = 1,  /* it began empty, and no peer could say whether the cluster is new */
    RAFT_DOUBT_UNPROVEN = 2, /* a late founder or a copied directory: no loss is known */
    RAFT_DOUBT_LOST = 3,     /* it has lost data and does not know how much */
    RAFT_DOUBT_FORKED = 4,   /* it has committed entries that the cluster lacks; final */
};

/* Bits in reject_hint of MsgPreVote and MsgVote. etcd does not read that field there. */
#define RAFT_HINT_PAIR 1u     /* the candidate and the receiver are the only voters */
#define RAFT_HINT_NEWCOMER 2u /* the candidate has no record that the receiver ever ran */

/* The vote that stands for `doubt`, which is not NONE, in a hard state. */
uint64_t raft_doubt_vote(enum raft_doubt doubt);
/* The doubt that a hard state's vote stands for; NONE for an ordinary vote. */
enum raft_doubt raft_doubt_of_vote(uint64_t vote);

/* The member's present doubt. */
enum raft_doubt raft_doubt(const struct raft *r);
/* Whether a lost member has found a confirmed leader and takes entries again. */
bool raft_doubt_refilling(const struct raft *r);
/* raft_receive refused `m` with ERR_CORRUPT: the member becomes lost or forked. */
void raft_doubt_contradicted(struct raft *r, const struct raft_message *m);
/* Whether this member and `other` are the only voters, with no change of that in the log. */
bool raft_is_pair(const struct raft *r, uint64_t other);

#endif
