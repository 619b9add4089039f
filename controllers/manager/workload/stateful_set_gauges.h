/* stateful_set_gauges.h - how many pods of each StatefulSet are unavailable, and how many may be.
 *
 * What        Two gauges for each set, under upstream's names. They are the controller's state.
 * Callers     stateful_set.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_STATEFUL_SET_GAUGES_H
#define CONTROLLERS_MANAGER_WORKLOAD_STATEFUL_SET_GAUGES_H

#include "controllers/frame/controller.h"

#define STATEFUL_GAUGED_SETS_MAX 10000u /* further StatefulSets get no gauges */

struct stateful_gauges {
    struct metrics *metrics; /* NULL: nothing is measured */
    struct dict series;      /* the label sets of the published gauges */
};

void stateful_gauges_init(void *gauges, const struct controller_settings *settings);
/* Remove all series, because the next leader publishes its own. */
void stateful_gauges_deinit(void *gauges);
void stateful_gauges_set(struct sync *s, const struct val *set, int64_t n_unavailable,
                         int64_t n_allowed);
void stateful_gauges_remove(struct sync *s, const struct val *set);

#endif
