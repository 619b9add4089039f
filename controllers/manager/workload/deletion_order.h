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

/* Without a node, in an earlier phase, not ready, ready more recently, restarted more, newer. */
void deletion_order_by_progress(const struct sync *s, struct objects pods);
/* Add the active ones of `pods` to a count by node. The dict has an arena. */
void deletion_order_count(struct dict *crowding, struct objects pods);
/* As by progress, but a low deletion cost and a crowded node count before the times.
 * Times of one magnitude are ordered by UID, which spreads the deletions. */
void deletion_order_of_replicas(const struct sync *s, struct objects pods,
                                const struct dict *crowding);

#endif
