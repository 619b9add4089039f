/* deletion_order.h - which pods go first when there are too many.
 *
 * What        Sorts that put the pod whose loss costs least in front.
 * Callers     the controllers of ReplicaSets and Jobs.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_DELETION_ORDER_H
#define CONTROLLERS_MANAGER_WORKLOAD_DELETION_ORDER_H

#include "base/dict.h"
#include "controllers/frame/controller.h"

/* Sort the pods so that these come first, in this order of precedence: those without a node, in an
 * earlier phase, not ready, ready more recently, restarted more often, and newer. */
void deletion_order_by_progress(const struct sync *s, struct objects pods);
/* Add the active ones of `pods` to a count by node. The dict has an arena. */
void deletion_order_count(struct dict *crowding, struct objects pods);
/* Like deletion_order_by_progress, but a low pod-deletion-cost and a node with many pods in
 * `crowding` count before the times. Ages of the same order of magnitude count as equal, and then
 * the UID decides, which spreads the deletions. */
void deletion_order_of_replicas(const struct sync *s, struct objects pods,
                                const struct dict *crowding);

#endif
