/* losses.h - worlds in which any members return to older disk images, or are emptied.
 *
 * What        A world is a few episodes. Each begins with a whole cluster, lets members lose their
 *             data (episodes.h), heals the network, starts everybody, and comes to a verdict.
 *             branches.h and holders.h judge safety meanwhile.
 * Invariants  If a majority is neither lost nor forked, the cluster serves again, and each member
 *             catches up or stops as forked. A forced start has all the writes that its member held.
 * Callers     tests/sim.
 * Thread      one.
 */
#ifndef TESTS_SIM_LOSSES_H
#define TESTS_SIM_LOSSES_H

#include "tests/sim/sim.h"

/* Before sim_run. */
void losses_make_world(struct sim *s);
/* Plays the episodes. Returns whether a whole cluster is left, for the usual end of a world. */
bool losses_run(struct sim *s);
/* Prints how often each kind of episode and each verdict occurred. */
void losses_report(const struct stats *stats);

#endif
