/* patch.h - the kubelet's part of a pod's status, as the API server gets it.
 *
 * What        A patch always carries the whole part, so it needs no read before it and may be
 *             repeated. It leaves the conditions and fields of other writers alone.
 * Callers     node/kubelet/run.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_PATCH_H
#define NODE_KUBELET_POD_PATCH_H

#include "api/kube/object/val.h"

/* The strategic merge patch that gives `status` to the pod `stored`. */
struct val *pod_status_patch(struct arena *a, const struct val *stored, const struct val *status);
/* A hash of the kubelet's part of a PodStatus. */
uint64_t pod_status_digest(struct arena *a, const struct val *status);

#endif
