/* flight.h - proposals that raft has taken and that are not applied yet.
 *
 * What        Binds each proposal to a term (raft/core/bound.h) and keeps its bytes. If that term
 *             ends without it, it is proposed again. If the link to the leader lost messages, it
 *             is sent again. Either way it is applied at most once.
 * Callers     raft/member.
 * Thread      the member loop.
 * Invariants  All bound proposals have the same term: new ones wait until the fate of those of an
 *             earlier term is known. A repeated proposal thus keeps its place before later ones.
 *             A bound proposal has its bytes only if this member has seen every entry since.
 * Source      docs/decisions/0031-writes-in-flight.md
 */
#ifndef RAFT_MEMBER_FLIGHT_H
#define RAFT_MEMBER_FLIGHT_H

#include "raft/member/member.h"

struct flight {
    uint64_t term; /* of the bound proposals */
    size_t n_bound;
    size_t kept_bytes;     /* of their data */
    uint64_t applied_term; /* the highest of the entries and snapshots of this run */
    bool link_failed;      /* messages to the leader may be lost since the last tick */
};

/* What `leader` does with proposals. This member itself takes all kinds. */
enum peer_proposals flight_support(const struct member *m, uint64_t leader);

/* Raft has taken `op` as a proposal bound to `term`. */
void flight_bind(struct flight *f, struct member_op *op, uint64_t term);
/* Release `op` from its term. It keeps its data, if it has any. */
void flight_unbind(struct flight *f, struct member_op *op);

/* Everything is applied that precedes the first entry of `term`, which is above applied_term.
 * Proposals of earlier terms go back into the batch, or fail with ERR_TIMEOUT_LEADER. */
void flight_new_term(struct member *m, uint64_t term);

/* A snapshot whose last entry has `term` was installed. Nobody knows which proposals it holds. */
void flight_snapshot(struct member *m, uint64_t term);

/* Once a tick: after a failure of the link, send proposals and the round of reads again. */
void flight_tick(struct member *m);

#endif
