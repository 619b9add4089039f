/* sandboxes.h - test pods: sandboxes without containers, which only the runtime knows.
 *
 * What        They have no Pod, so no admission, quota or NetworkPolicy applies. They lack a pod's
 *             labels, so no kubelet takes them for foreign or orphaned. Their own label finds them.
 * Callers     proof.c, node_checks.c.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_CLUSTER_SYSTEM_SANDBOXES_H
#define CONTROLLERS_CLUSTER_SYSTEM_SANDBOXES_H

#include "controllers/kubelet/kubelet.h"

#define SANDBOXES_LABEL "pintle.check"
#define SANDBOXES_MAX 2u

/* The channel is not the kubelet's, which stops before the sandboxes could be removed. */
struct sandbox_maker {
    struct kubelet *kubelet;
    struct rpc_channel *runtime;
    struct task *task;
    struct arena *arena;
    const bool *stopping;
};

struct sandbox {
    const char *const *ips;
    int network; /* owned: its namespace; -1 if the runtime hides it, or emulates a network in it */
};

/* Remove earlier ones, and start `n` side by side. Returns NULL, or the first fault.
 * sandboxes_remove has to follow. */
MUST_CHECK const char *sandboxes_start(const struct sandbox_maker *maker, bool on_host_network,
                                       struct sandbox *sandboxes, size_t n);
/* Remove all that the runtime has, also those of a killed process. Returns NULL, or a fault. */
MUST_CHECK const char *sandboxes_remove(const struct sandbox_maker *maker);

#endif
