/* admission.h - whether a pod may run on this node.
 *
 * What        The node's own checks of a pod that is bound to it. `others` are the admitted pods
 *             that have not stopped, with their granted resources.
 * Callers     node/kubelet, and simulated nodes.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_ADMISSION_H
#define NODE_KUBELET_POD_ADMISSION_H

#include "controllers/frame/cache.h"
#include "node/kubelet/pod/machine.h"

/* The Node's status.declaredFeatures. */
struct val *pod_declared_features(struct arena *a);
/* Check that the node can and may provide what the pod asks for: its operating system, sysctls,
 * AppArmor and supplemental groups policy. */
struct pod_verdict pod_check_support(struct arena *a, const struct pod_host *host,
                                     const struct val *pod);
/* Check the pod against a shutdown, node pressure, free resources, node affinity, host ports and
 * taints. A critical pod that only lacks resources passes if evicting the pods in *victims makes
 * room. */
struct pod_verdict pod_check_fit(struct arena *a, const struct pod_host *host,
                                 const struct val *pod, struct objects others,
                                 struct objects *victims);
/* `granted` is the pod in its present size. The reason is "Deferred" or "Infeasible" when the new
 * size does not fit. */
struct pod_verdict pod_check_resize(struct arena *a, const struct pod_host *host,
                                    const struct val *pod, const struct val *granted,
                                    struct objects others);

#endif
