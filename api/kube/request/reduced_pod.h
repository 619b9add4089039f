/* reduced_pod.h - what a joined host sees of the pods of other nodes.
 *
 * What        A reduced pod has only the fields that a node's network reads: names, labels,
 *             addresses, ports and readiness. A host that may not read pods, but may read
 *             REDUCED_PODS, gets them in this form. See
 *             node/README.md, "What a worker sees of other pods".
 * Callers     authorization, and render.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_REQUEST_REDUCED_POD_H
#define API_KUBE_REQUEST_REDUCED_POD_H

#include "api/kube/storage/storage.h"

/* A subresource of pods that exists only in roles, and has no path. */
#define REDUCED_PODS "network"

/* Replace the pod's JSON by that of the reduced pod, unless the pod is bound to `own_node`, which
 * may be NULL. Returns false if the pod is damaged. */
bool reduce_pod(struct arena *a, const char *own_node, struct stored *pod);
/* Whether a field selector is valid, and tests only fields that a reduced pod has. */
bool reduced_pod_answers(struct arena *a, const char *field_selector);

#endif
