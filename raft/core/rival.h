/* rival.h - giving up entries that came from a second leader of some term.
 *
 * What        Members that have forgotten their votes can elect two leaders in one term. Raft takes
 *             their entries for equal, so only the caller can tell them apart.
 * Callers     raft/member/forks.c.
 * Thread      the owner of the struct raft.
 * Source      raft/README.md, "Forks"
 */
#ifndef RAFT_CORE_RIVAL_H
#define RAFT_CORE_RIVAL_H

#include "raft/core/raft.h"

/* Drops the entries from `index` on, which must be uncommitted, and moves to the term after
 * `leader_term`, which must be at least this member's. The log's files keep the entries until the
 * next ones replace them. */
void raft_drop_rival(struct raft *r, uint64_t index, uint64_t leader_term);

#endif
