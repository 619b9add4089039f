/* binding.h - the validation of a Binding, and of what it adds to its pod.
 *
 * What        Each function returns NULL, or the failure in the form that upstream gives it.
 * Callers     api/kube/write.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_RULES_BINDING_H
#define API_KUBE_RULES_BINDING_H

#include "api/kube/object/status.h"

struct kube_status *binding_validate(struct arena *a, struct val *binding);
/* Validates what a Binding adds to a pod. `pod` has the binding's node and annotations, and
 * `unbound` is the same pod without them. */
struct kube_status *binding_validate_pod(struct arena *a, struct val *pod,
                                         const struct val *unbound);

#endif
