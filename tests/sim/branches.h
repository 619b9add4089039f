/* branches.h - the histories that part within one lineage, after members have lost committed entries.
 *
 * What        A branch is a history that shares its first entries with another. A member's history is
 *             one that begins with all that the member has applied. When it applies an entry that its
 *             history lacks, it moves to the branch that has it, or begins that branch. Entries are
 *             compared as opaque bytes, so it does not matter whether two leaders shared a term.
 * Invariants  A branch begins only where holders.h allows it. Neither an entry nor a snapshot replaces
 *             what a member has applied. No member applies one branch on top of another.
 * Callers     tests/sim, in the worlds of losses.h.
 * Thread      one.
 */
#ifndef TESTS_SIM_BRANCHES_H
#define TESTS_SIM_BRANCHES_H

#include "tests/sim/sim.h"

/* The number of entries with which both histories begin. */
uint64_t branches_shared(const struct sim_history *a, const struct sim_history *b);
/* The index up to which the member has the entries of `h`, applied or in its durable log. */
uint64_t branches_held(const struct node *n, const struct sim_history *h);

/* Call it when the member has applied `entry`, before that is compared with its history. */
void branches_applies(struct node *n, const struct wal_entry *entry);
/* Call it when a snapshot of `h` has replaced the member's store. */
void branches_installed(struct node *n, const struct sim_history *h);

#endif
