/* volumes.h - facts about claims and volumes.
 *
 * What        Readers, which accept NULL, and the index from a claim to its pods.
 * Callers     the controllers of this folder.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_VOLUME_VOLUMES_H
#define CONTROLLERS_MANAGER_VOLUME_VOLUMES_H

#include "api/kube/object/in_tree.h"
#include "controllers/frame/links.h"

#define CLAIMS KUBE_RESOURCE(persistentvolumeclaims)
#define VOLUMES KUBE_RESOURCE(persistentvolumes)

/* The storage class of a claim or a volume; "" for none. */
const char *volume_class_name(const struct val *object);
bool volume_class_is_default(const struct val *class);
/* The cached volume that the claim names, or NULL. */
const struct val *volume_of_claim(const struct sync *s, const struct val *claim);
/* "namespace/name" from the volume's claimRef, or NULL. */
const char *volume_claim_key(struct arena *a, const struct val *volume);
/* Whether the claimRef means this claim. A reference without a UID matches by name. */
bool volume_is_for(const struct val *volume, const struct val *claim);

/* The claim's name for an element of the pod's spec.volumes; NULL for other kinds of volume. */
const char *volume_claim_name(struct arena *a, const struct val *pod, const struct val *entry);
/* That claim from the cache. NULL also when an ephemeral volume's claim is not the pod's own. */
const struct val *volume_claim_of_pod(struct sync *s, const struct val *pod,
                                      const struct val *entry);
/* For `changed` functions of pods: keep the links from each claim's key to its pods. */
void volume_note_pod(struct sync *s, struct dict *users, const struct val *before,
                     const struct val *after);

/* Returns the key's last read from the API server, if volume_mark_read marked it for the present
 * resourceVersion of `object` and it got an object or 404. Otherwise it returns NULL. */
const struct action *volume_live_answer(const struct sync *s, const struct val *object);
/* Note the resourceVersion of `object` in `read`, so that volume_live_answer finds the answer in
 * the next sync. `read` has to be the sync's first action. */
void volume_mark_read(struct sync *s, struct action *read, const struct val *object);

#endif
