/* manifest.h - static pods and their mirror pods.
 *
 * What        A manifest is one Pod as YAML or JSON. Its UID follows from its content.
 * Callers     node/kubelet/run.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_MANIFEST_H
#define NODE_KUBELET_POD_MANIFEST_H

#include "api/kube/object/val.h"

/* A manifest file or an answer of staticPodURL that is larger than this is not used. */
#define POD_MANIFEST_BYTES_MAX (10 << 20)
#define POD_MANIFEST_ITEMS_MAX 1000u /* a PodList with more items is not used */

/* Set *pod to the defaulted and valid pod for this node. Returns NULL, or the error. */
MUST_CHECK const char *pod_from_manifest(struct arena *a, struct slice text, const char *node,
                                         struct val **pod);
/* Like pod_from_manifest, for the answer of staticPodURL, which is a Pod, a PodList or empty. If
 * one pod is invalid, the whole answer is refused. */
MUST_CHECK const char *pod_list_from_url(struct arena *a, struct slice text, const char *node,
                                         struct val **pods);
void pod_set_static_uid(struct arena *a, struct val *pod, const char *uid);
/* The first tells whether the UID has the form that any kubelet gives a static pod. The second
 * tells whether this program made it, and not upstream's kubelet. */
bool pod_uid_is_static(const char *uid);
bool pod_uid_is_own(struct arena *a, const char *uid);
/* Whether the UID can be the name of a directory and of a cgroup. */
bool pod_uid_is_plain(const char *uid);
/* The object that shows a static pod in the API. */
struct val *pod_mirror_of(struct arena *a, const struct val *pod, const struct val *node);

#endif
