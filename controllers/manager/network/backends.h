/* backends.h - the pods behind a Service, with their addresses and ports.
 *
 * What        The state and the facts that Endpoints and EndpointSlices are both made from.
 * Callers     endpoints.c, endpoint_slice.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_NETWORK_BACKENDS_H
#define CONTROLLERS_MANAGER_NETWORK_BACKENDS_H

#include "controllers/frame/links.h"
#include "controllers/frame/selection.h"
#include "controllers/manager/network/service_ports.h"

#define ENDPOINTS_LEADER_ANNOTATION "control-plane.alpha.kubernetes.io/leader"
/* The delay before another writer's edit of the endpoints is undone. */
#define ENDPOINTS_REPAIR_US TIMESTAMP_SECOND

struct backends {
    struct selection selection;
    struct dict triggers; /* records: the time of each Service's latest known change */
    /* The last two are used only by the EndpointSlice controller. `slices` leads from a Service's
     * key to its slices (links.h), and `balanced` has a record for each Service with automatic
     * topology hints. */
    struct dict slices;
    struct dict balanced;
};

/* The parts of a controller whose state is a struct backends and whose keys are Services. */
void backends_deinit(void *state);
controller_changed_fn backends_on_service;
controller_changed_fn backends_on_pod;
controller_changed_fn backends_on_node;

/* Whether the endpoints of the Service come from its selector. */
bool backends_are_selected(const struct val *service);
/* A new object with the namespace and labels that the endpoints of the Service have. */
struct val *backends_new_object(struct arena *a, const struct val *service);
/* The time of the earliest change since the last call, or NULL. Proxies measure their lag by it. */
const char *backends_trigger_time(struct sync *s, const struct val *service, struct objects pods);

/* The names of the pods that leave the Service because their node is silent. A pod stays unless
 * ready pods on other nodes serve all its ports in all its IP families. */
struct dict backends_withdrawn(struct sync *s, const struct val *service,
                               const struct service_ports *ports, struct objects pods);
/* Whether the pod is ready and is not in `withdrawn`, the result of backends_withdrawn. */
bool backend_serves(const struct dict *withdrawn, const struct val *pod);

/* NULL when the pod has no address of the family, or has ended. */
const char *backend_address(struct arena *a, const struct val *pod, const char *family);
/* A new map with targetRef, nodeName and hostname. */
struct val *backend_identity(struct arena *a, const struct val *service, const struct val *pod);
/* A text that is equal for equal sets of ports. */
const char *backend_ports_key(struct arena *a, const struct val *ports);

#endif
