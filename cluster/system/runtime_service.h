/* runtime_service.h - what `up`, `reset` and `node` do about the runtime.
 *
 * What        They keep the choice, and enable, restart or remove Pintle's own containerd. They
 *             never stop the system's, and never change its files.
 * Callers     up.c, execute.c, and the commands.
 * Thread      the main task.
 */
#ifndef CLUSTER_SYSTEM_RUNTIME_SERVICE_H
#define CLUSTER_SYSTEM_RUNTIME_SERVICE_H

#include "cluster/system/runtime.h"
#include "node/kubelet/host/config.h"

/* Before `up` changes anything. `changes_node`: it is the first, or has new flags for the node. */
MUST_CHECK const char *runtime_check(struct arena *a, const struct host *host, bool changes_node);
/* What runtime_prepare has to do, as a line of the plan. "": not worth a line. NULL: nothing. */
const char *runtime_plan_line(struct arena *a, const struct host *host, bool by_service);
/* Whether the flags of this `up` move the pods from or to the own runtime. */
bool runtime_moves_pods(struct arena *a, const struct host *host);
/* Before the host is enrolled or started. */
MUST_CHECK const char *runtime_prepare(struct arena *a, const struct host *host, bool by_service);
/* Once flags and record are saved: behind a proxy, containerd has to know the cluster's ranges. */
MUST_CHECK const char *runtime_follow_cluster(struct arena *a, const struct host *host);
/* After `up` has succeeded or has been undone: stop or remove a runtime that nothing uses. */
void runtime_conclude(struct arena *a, const struct host *host);

/* If the own runtime is this host's: disable it, and end it with its containers. Images stay. */
MUST_CHECK const char *runtime_stop(struct arena *a, const struct host *host);
/* The same, and remove its files and the host's choice. */
MUST_CHECK const char *runtime_remove(struct arena *a, const struct host *host);

/* runtime_remove.c: the halves of these two, once no unit would start the runtime again. */
MUST_CHECK const char *runtime_end_processes(struct task *task);
MUST_CHECK const char *runtime_erase(struct arena *a);

/* runtime_node.c: the runtime, as the process `node` needs it. Starts the runtime: by its unit or,
 * without systemd, as a child that ends with the node. Gives the kubelet what a new sandbox needs,
 * and the runtime that the host has moved from. */

/* Give `config`, the kubelet's defaults, the socket that --runtime or else `up` has chosen. */
MUST_CHECK const char *runtime_node_default(struct arena *a, const struct host *host,
                                            const char *flag, struct val *config);
/* Before the kubelet starts. A task goes on until the pool stops. */
MUST_CHECK const char *runtime_node_start(const struct host *host, struct node_config *settings);

#endif
