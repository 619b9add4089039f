/* holders.h - whether a committed entry may be lost, and what becomes of the members that hold it.
 *
 * What        A holder of an entry is a voter that has it, runs, and is neither lost nor forked. It is
 *             reachable if it has been linked to each rolled-back member since that member's start.
 *             An entry may be lost only if a leader is elected without it, no holder is reachable,
 *             and a majority lacks it without having been emptied. All this is read from the
 *             simulator's own record of the disks and the wires.
 * Callers     tests/sim, in the worlds of losses.h.
 * Thread      one.
 */
#ifndef TESTS_SIM_HOLDERS_H
#define TESTS_SIM_HOLDERS_H

#include "tests/sim/sim.h"

/* Call it when a member begins to lead. Sets sim.may_branch if its election may lose entries. */
void holders_elected(struct node *leader);
/* A reachable holder of entry `index` of the wanted history; NULL: there is none. */
const struct node *holders_reachable(struct sim *s, uint64_t index);

/* Call it when a member fails. Returns whether it stops as forked, and judges the reason. */
bool holders_forks(struct node *n);
/* Judges that the disk of a forked member has all that the member had applied. */
void holders_judge_copy(struct node *n);

#endif
