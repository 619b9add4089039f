/* pod_level.h - the defaults of a pod's spec.resources.
 *
 * What        With the gate PodLevelResourcesFixDefaulting, kube_prepare sets them after admission,
 *             so they count the containers and amounts that admission has added. Without it they
 *             are set whenever the pod is decoded, and no limit of cpu or memory is derived.
 * Callers     api/kube/write, api/kube/admit, the kubelet's static pods.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_RULES_POD_LEVEL_H
#define API_KUBE_RULES_POD_LEVEL_H

#include "api/kube/rules/rules.h"

/* Sets the defaults of spec.resources as they are with the gate off. The pod must have all its
 * other defaults already. */
void pod_level_default_early(struct arena *a, struct val *pod);
/* Calls pod_level_default_early if the decoded object is a pod and the gate is off. Otherwise it
 * does nothing. */
void pod_level_default_decoded(struct arena *a, const struct kube_gates *gates,
                               const struct kube_type *type, struct val *object);

#endif
