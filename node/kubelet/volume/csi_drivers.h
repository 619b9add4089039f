/* csi_drivers.h - the CSI drivers on this node.
 *
 * What        The CSINode and the Node's labels and annotations follow the registered drivers.
 * Callers     kubelet.c, csi.c.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_VOLUME_CSI_DRIVERS_H
#define NODE_KUBELET_VOLUME_CSI_DRIVERS_H

#include "node/kubelet/host/plugins.h"

#define CSI_REFRESH_PERIOD "nodeAllocatableUpdatePeriodSeconds" /* in a CSIDriver's spec */

/* A driver's details are its NodeGetInfoResponse, with csi_abilities_of as "abilities". */
extern const struct plugin_kind csi_driver_kind;

/* Soon ask the drivers whose CSIDriver sets CSI_REFRESH_PERIOD for their volume limits again. */
void csi_drivers_refresh(struct kubelet *k);

/* One call to a driver. Members of `fields` that the method lacks are left out. */
struct rpc_result csi_call(struct kubelet *k, struct task *task, struct arena *a,
                           const struct plugin *driver, const struct rpc_method *method,
                           const struct val *fields);

#endif
