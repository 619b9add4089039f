/* shutdown.h - graceful node shutdown.
 *
 * What        Holds a lock of logind. When the host begins to shut down, it ends the pods by their
 *             priority, and then lets the shutdown go on.
 * Callers     housekeeping.c, tests.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_SHUTDOWN_H
#define NODE_KUBELET_HOUSEKEEPING_SHUTDOWN_H

#include "api/kube/object/val.h"
#include "api/task/periodic.h"
#include "node/kubelet/host/config.h"

/* The stages in their order, as the elements of shutdownGracePeriodByPodPriority. */
struct val *shutdown_stages(struct arena *a, const struct node_config *settings);
/* The last stage whose priority is not above the pod's, or else the first. */
const struct val *shutdown_stage_of(const struct val *stages, const struct val *pod);

/* The periodic task that holds the lock and handles a shutdown. Its argument is the kubelet. */
periodic_fn housekeeping_shutdown;

#endif
