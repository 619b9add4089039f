/* runtime_service.h - what `up`, `reset` and `node` do about the runtime.
 *
 * What        They keep the choice, and enable, restart or remove Pintle's own containerd. They
 *             never stop the system's, and never change its files.
 * Callers     up.c, execute.c, and the commands.
 * Thread      the main task.
 */
#ifndef CLUSTER_RUNTIME_ACT_RUNTIME_SERVICE_H
#define CLUSTER_RUNTIME_ACT_RUNTIME_SERVICE_H

#include "cluster/runtime/act/runtime.h"
#include "node/kubelet/host/config.h"

/* Returns why the chosen runtime cannot be used, or NULL. `up` calls it before it changes anything.
 * `changes_node` says that this is the first `up`, or that the node's flags change. */
MUST_CHECK const char *runtime_check(struct arena *a, const struct host *host, bool changes_node);
/* Describes what runtime_prepare has to do, as a line for the operator. It is NULL if there is
 * nothing to do. */
const char *runtime_plan_line(struct arena *a, const struct host *host, bool by_service);
/* Whether the flags of this `up` move the pods to or from Pintle's own containerd. */
bool runtime_moves_pods(struct arena *a, const struct host *host);
/* Saves the choice of runtime and, with `by_service`, starts Pintle's own containerd if that is
 * chosen. Call it before the host is enrolled or started. */
MUST_CHECK const char *runtime_prepare(struct arena *a, const struct host *host, bool by_service);
/* Call this once the flags and the record are saved. It restarts Pintle's containerd if its
 * settings for image pulls are out of date. Behind a proxy, those include the cluster's address
 * ranges, which bypass it. */
MUST_CHECK const char *runtime_follow_cluster(struct arena *a, const struct host *host);
/* After `up` has succeeded or has been undone: stop or remove a runtime that nothing uses. */
void runtime_conclude(struct arena *a, const struct host *host);

/* If this host owns Pintle's containerd, disables its unit, and kills it with its containers.
 * Images stay. */
MUST_CHECK const char *runtime_stop(struct arena *a, const struct host *host);
/* Like runtime_stop, and also removes the runtime's files and the host's saved choice. */
MUST_CHECK const char *runtime_remove(struct arena *a, const struct host *host);

/* In runtime_remove.c. These kill the runtime's processes, and remove its files. Call them only
 * once no unit would start it again. */
MUST_CHECK const char *runtime_end_processes(struct task *task);
MUST_CHECK const char *runtime_erase(struct arena *a);

/* runtime_node.c has what the process `node` does about the runtime. It starts the runtime, by its
 * unit or, without systemd, as a child that ends with the node. It gives the kubelet the hooks that
 * prepare a new sandbox, and the socket of any previous runtime that still has pods to remove. */

/* Sets the runtime's socket in `config`, the kubelet's defaults. The choice is `flag`, the value of
 * --runtime, or else the one that `up` has saved. */
MUST_CHECK const char *runtime_node_default(struct arena *a, const struct host *host,
                                            const char *flag, struct val *config);
/* Call this before the kubelet starts. Without systemd, it leaves a task running until the pool
 * stops. */
MUST_CHECK const char *runtime_node_start(const struct host *host, struct node_config *settings);

#endif
