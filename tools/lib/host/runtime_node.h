/* runtime_node.h - the runtime, as the process `node` needs it.
 *
 * What        Starts the runtime: by its unit or, without systemd, as a child that ends with the
 *             node. Gives the kubelet what a new sandbox needs, and the runtime that the host has
 *             moved from.
 * Callers     the command `node`.
 * Thread      the loop's.
 */
#ifndef TOOLS_LIB_HOST_RUNTIME_NODE_H
#define TOOLS_LIB_HOST_RUNTIME_NODE_H

#include "controllers/cluster/system/runtime.h"
#include "controllers/kubelet/host/config.h"

/* Give `config`, the kubelet's defaults, the socket that --runtime or else `up` has chosen. */
MUST_CHECK const char *runtime_node_default(struct arena *a, const struct host *host,
                                            const char *flag, struct val *config);
/* Before the kubelet starts. A task goes on until the pool stops. */
MUST_CHECK const char *runtime_node_start(const struct host *host, struct node_config *settings);

#endif
