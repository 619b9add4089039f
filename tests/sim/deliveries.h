/* deliveries.h - the judge of what watchers are given.
 *
 * A watcher gets the events of the model that match it, in order and in whole revisions.
 */
#ifndef TESTS_SIM_DELIVERIES_H
#define TESTS_SIM_DELIVERIES_H

#include "tests/sim/sim.h"

/* Compare the delivery with the model, and advance the watcher. */
void deliveries_judge(struct watching *w, const struct watch_delivery *d);
/* The next event of `m` that the watcher must get, or NULL. */
const struct model_event *deliveries_next(const struct watching *w, const struct model *m);

#endif
