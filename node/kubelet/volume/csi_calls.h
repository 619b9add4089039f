/* csi_calls.h - the Node service of CSI 1.
 *
 * What        Methods for rpc_call. Fields have the names of the specification.
 * Callers     csi.c, csi_drivers.c.
 * Thread      any.
 */
#ifndef NODE_KUBELET_VOLUME_CSI_CALLS_H
#define NODE_KUBELET_VOLUME_CSI_CALLS_H

#include "api/kube/rpc/rpc.h"
#include "node/kubelet/host/files.h"

/* The values of NodeServiceCapability.RPC.Type. */
enum csi_ability {
    CSI_STAGES = 1,
    CSI_HAS_STATS = 2,
    CSI_EXPANDS = 3,
    CSI_MULTI_WRITER = 5,
    CSI_MOUNT_GROUP = 6,
};

/* Convert the reply of csi_get_capabilities to a mask with one bit for each enum csi_ability. */
unsigned csi_abilities_of(const struct val *reply);

/* Convert the reply of csi_get_stats, which may be NULL. */
struct disk_stats csi_stats_of(const struct val *reply);

/* Whether a call has failed, and the driver is no longer working on it. */
bool csi_is_final(struct rpc_result result);
/* Whether the same request would fail again. */
bool csi_is_infeasible(struct rpc_result result);

extern const struct rpc_method csi_get_info, csi_get_capabilities, csi_get_stats;
extern const struct rpc_method csi_stage, csi_publish, csi_expand, csi_unpublish, csi_unstage;

#endif
