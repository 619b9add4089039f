/* csi_drivers.h - the CSI drivers on this node.
 *
 * What        A driver registers by a socket in ROOT/plugins_registry, and leaves by removing it.
 *             The CSINode and the Node's labels and annotations follow.
 * Callers     volumes.c, csi.c.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_KUBELET_VOLUME_CSI_DRIVERS_H
#define CONTROLLERS_KUBELET_VOLUME_CSI_DRIVERS_H

#include "controllers/kubelet/kubelet.h"

struct csi_drivers; /* opaque */

/* The plugin behind one socket. */
struct csi_driver {
    const char *socket, *name, *endpoint;
    int64_t made_us;        /* the socket's time */
    unsigned abilities;     /* see csi_abilities_of */
    const struct val *node; /* its NodeGetInfoResponse; NULL: the plugin was refused */
};

struct csi_drivers *csi_drivers_start(struct kubelet *k, struct arena *a);
/* Fail the running calls and all later ones. */
void csi_drivers_stop(struct csi_drivers *drivers);
void csi_drivers_destroy(struct csi_drivers **drivers);
/* The Node has appeared: write the CSINode. */
void csi_drivers_publish(struct csi_drivers *drivers);

/* A copy of a driver's record; NULL when there is none. */
const struct csi_driver *csi_driver_named(const struct csi_drivers *drivers, struct arena *a,
                                          const char *name);
/* One call to a socket. Members of `fields` that the method lacks are left out. */
struct rpc_result csi_call(struct csi_drivers *drivers, struct task *task, struct arena *a,
                           const char *socket, const struct rpc_method *method,
                           const struct val *fields);

#endif
