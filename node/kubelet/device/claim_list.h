/* claim_list.h - the ResourceClaims that this node has prepared.
 *
 * What        Pure functions on the list in upstream's file dra_manager_state. A record has
 *             ClaimUID, ClaimName, Namespace, PodUIDs (as keys) and DriverState (the Devices by
 *             driver). Its member `prepared` is not stored.
 * Callers     this folder.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_DEVICE_CLAIM_LIST_H
#define NODE_KUBELET_DEVICE_CLAIM_LIST_H

#include "api/kube/object/val.h"

/* NULL if the text is no checkpoint, or has a wrong checksum. */
struct val *claim_list_decode(struct arena *a, struct slice text);
const char *claim_list_encode(struct arena *a, const struct val *list);

struct val *claim_list_find(const struct val *list, const char *namespace, const char *name);
/* The record of an allocated ResourceClaim, without pods and devices. */
struct val *claim_record_of(struct arena *a, const struct val *claim);

/* Fill the empty map `claims`: the names of the pod's ResourceClaims, each with whether the pod has
 * to own it. Returns NULL, or the error if one has not been generated yet. */
MUST_CHECK const char *claims_of_pod(struct arena *a, const struct val *pod, struct val *claims);
/* The devices of an element of a container's resources.claims, as a DynamicResource of the
 * pod-resources socket. NULL: the claim has no record. */
struct val *claim_of_use(struct arena *a, const struct val *list, const struct val *pod,
                         const struct val *use);
/* Returns a list with such a DynamicResource for each claim that the container uses, including the
 * claim for its extended resources. */
struct val *claims_of_container(struct arena *a, const struct val *list, const struct val *pod,
                                const struct val *container);

#endif
