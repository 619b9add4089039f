/* csi_calls.h - the Node service of CSI 1, and the kubelet's plugin registration.
 *
 * What        Methods for rpc_call. Fields have the names of the two specifications.
 * Callers     csi.c, csi_drivers.c.
 * Thread      any.
 */
#ifndef CONTROLLERS_KUBELET_VOLUME_CSI_CALLS_H
#define CONTROLLERS_KUBELET_VOLUME_CSI_CALLS_H

#include "controllers/kubelet/rpc/rpc.h"

extern const struct rpc_method plugin_get_info, plugin_notify;
extern const struct rpc_method csi_get_info, csi_get_capabilities;
extern const struct rpc_method csi_stage, csi_publish, csi_expand, csi_unpublish, csi_unstage;

#endif
