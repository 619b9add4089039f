/* stamp.h - the lineage header ("stamp") of a message, and whether two members may work together.
 *
 * What        Pure functions that compare the headers of two members; history.h explains lineages.
 *             A member is in one of three states. It is uncommitted while the name in its header,
 *             if any, is not known to be committed. It is named once that is known. It is nameless
 *             if its data comes from etcd or from a release without names.
 *             An uncommitted member is told apart by its origin, a hash of the state that it began
 *             with. It is "blank" if that state was empty, and otherwise it was restored.
 * Callers     raft/member/history.c.
 * Thread      any.
 * Invariants  A message without a header is never refused, because etcd sends none.
 */
#ifndef RAFT_MEMBER_STAMP_H
#define RAFT_MEMBER_STAMP_H

#include "raft/core/raft.h"

/* Bits of raft_stamp.flags; they are on the wire. */
#define STAMP_PRESENT 1u
#define STAMP_UNCOMMITTED 2u
#define STAMP_MIXED 4u /* a program without names has taken part in the lineage */
#define STAMP_RAN 8u   /* the receiver has run in the sender's lineage */

#define STAMP_TEXT_BYTES 64u

static inline bool stamp_has(const struct raft_stamp *s, unsigned flag)
{
    return (s->flags & flag) != 0;
}

static inline bool stamp_is_named(const struct raft_stamp *s)
{
    return s->name != 0 && !stamp_has(s, STAMP_UNCOMMITTED);
}

/* Whether the member was founded empty and has committed nothing since, so it has nothing to lose. */
bool stamp_is_blank(const struct raft_stamp *s);

/* Whether the two members belong to different lineages. Each header must be the one that its member
 * sends to the other, because STAMP_RAN depends on the receiver. */
bool stamp_is_foreign(const struct raft_stamp *a, const struct raft_stamp *b);

/* Whether `peer` lacks the beginning of `own`'s lineage, which is its committed first entry or its
 * restored data. Such a peer must not lead `own`, however high the terms in its log are. */
bool stamp_outranks(const struct raft_stamp *own, const struct raft_stamp *peer);

/* Describes the lineage for an operator. */
void stamp_describe(const struct raft_stamp *s, char out[STAMP_TEXT_BYTES]);

#endif
