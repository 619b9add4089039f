/* gray.h - faults that stay, and the liveness that the cluster owes in spite of them.
 *
 * What        After the faults, every member gets a large write in rounds. Within a bound, the rounds
 *             must become good and stay so. What "good" means depends on what is left:
 *
 *             always                       a member commits its write, or says that it is unfit
 *             a majority is linked and     a majority commits, the other members refuse at once,
 *             syncs                        and there is no election
 *             one member reaches all       every member that syncs and has a link commits
 *             all disks are equally slow   no round is bad at all
 * Callers     tests/sim.
 * Thread      one.
 * Source      TigerBeetle, "Simulation Testing For Liveness".
 */
#ifndef TESTS_SIM_GRAY_H
#define TESTS_SIM_GRAY_H

#include "tests/sim/sim.h"

/* Before sim_run: a world that ends with faults that stay. */
void gray_make_world(struct sim *s);

/* End the passing faults, inject lasting ones, judge, and take them away again. */
void gray_run(struct sim *s);

/* The answer to the write that `n` got in `round`. */
void gray_answered(struct node *n, unsigned round, const struct member_op *op);

#endif
