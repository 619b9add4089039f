/* flight.h - repeating the proposals that raft has taken but that are lost before they commit.
 *
 * What        Binds each proposal to a term (raft/core/bound.h), and keeps its bytes until it is
 *             applied. If that term ends without committing it, it is proposed again. If the link
 *             to the leader has lost messages, it is sent again. Either way it is applied at most
 *             once.
 * Callers     raft/member.
 * Thread      the member loop.
 * Invariants  All bound proposals have the same term, because new ones wait until those of an
 *             earlier term are applied or known to be lost. A repeated proposal thus stays ahead of
 *             later ones.
 *             A bound proposal keeps its bytes, and so can be repeated, only while this member has
 *             seen every entry since it was proposed. A snapshot could contain it unseen.
 * Source      raft/README.md, "Repeating a proposal"
 */
#ifndef RAFT_MEMBER_FLIGHT_H
#define RAFT_MEMBER_FLIGHT_H

#include "raft/member/member.h"

struct flight {
    uint64_t term; /* of the bound proposals */
    size_t n_bound;
    size_t kept_bytes; /* of their data */
    /* The highest term of an entry or snapshot that this process has begun to apply. */
    uint64_t applied_term;
    bool link_failed; /* Messages to the leader may have been lost since the last tick. */
};

/* Whether `leader` respects the term of a proposal, and whether it drops duplicates. This member
 * itself does both. */
enum peer_proposals flight_support(const struct member *m, uint64_t leader);

/* Records that raft has taken `op` as a proposal bound to `term`. It frees the op's data if the op
 * will not be repeated. */
void flight_bind(struct flight *f, struct member_op *op, uint64_t term);
/* Release `op` from its term. It keeps its data, if it has any. */
void flight_unbind(struct flight *f, struct member_op *op);

/* Call it when all entries before the first one of `term` are applied; `term` is above
 * applied_term. Proposals that are still bound to an earlier term are then known to be lost. They
 * are queued to be proposed again, or fail with ERR_TIMEOUT_LEADER if their bytes were not kept. */
void flight_new_term(struct member *m, uint64_t term);

/* Call it when a snapshot whose last entry has `term` was installed. The snapshot may contain any
 * proposal that is bound to that term or an earlier one, so those are never repeated. */
void flight_snapshot(struct member *m, uint64_t term);

/* Call it once a tick. If the link to the leader has failed, it sends the bound proposals and the
 * pending request for a read index again. */
void flight_tick(struct member *m);

#endif
