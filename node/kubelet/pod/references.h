/* references.h - what a pod's volumes refer to, and how an event refers to a pod.
 *
 * What        A `source` is the member "secret" or "configMap" of a volume or a projection.
 * Callers     node/kubelet, and simulated nodes.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_REFERENCES_H
#define NODE_KUBELET_POD_REFERENCES_H

#include "api/kube/object/val.h"

/* Whether the kubelet has to set the volume up: a container uses it, and it is not an image volume,
 * which the runtime mounts itself. */
bool pod_needs_volume(const struct val *pod, const struct val *volume);
/* Returns an error if a container has a block volume in volumeMounts, or a file system in
 * volumeDevices; else NULL. */
const char *pod_check_volume_mode(const struct val *pod, const struct val *volume, bool is_block);
/* Returns the name of the volume's PersistentVolumeClaim, or "" if it has none. */
const char *pod_volume_claim(struct arena *a, const struct val *pod, const struct val *volume);
const char *pod_source_name(const struct val *source);
/* The error if the source requires a key that its object lacks; else NULL. */
const char *pod_source_check_keys(struct arena *a, const struct val *source,
                                  const struct val *object);
/* The ObjectReference of an event. `container` may be NULL. */
struct val *pod_event_subject(struct arena *a, const struct val *pod, const char *container);

#endif
