/* lifecycle.h - the status of a definition, from its creation to its deletion.
 *
 * What        Decisions about names and conditions, and the removal of a definition's objects.
 *             An `object` here is a CustomResourceDefinition; it need not have its versions.
 * Callers     custom.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_CUSTOM_LIFECYCLE_H
#define API_KUBE_CUSTOM_LIFECYCLE_H

#include "api/kube/custom/definition.h"

#define CUSTOM_CLEANUP_FINALIZER "customresourcecleanup.apiextensions.k8s.io"

/* The condition of a definition whose group the server also has built in. With it, a built-in
 * version hides the definition's version of the same name. Earlier releases served both, so a
 * definition whose names are already accepted does not get the condition. */
#define CUSTOM_BUILT_IN_CONDITION "BuiltInGroup"

/* A quick test that custom_update_status would change nothing. */
bool custom_is_settled(struct arena *a, const struct val *object);
/* Add the accepted names of `object` to `taken`, a set in an arena. */
void custom_claim_names(struct dict *taken, const struct val *object);
/* Accept the names that no other definition of the group has taken, and set the conditions. */
void custom_update_status(struct arena *a, struct val *object, const struct dict *taken,
                          int64_t now_us);
/* The first tests whether the object's condition NonStructuralSchema is as `wanted`. The second
 * sets or removes the condition to make it so. */
bool custom_shows_structure(const struct val *object, const struct custom_structure *wanted);
void custom_update_structure(struct arena *a, struct val *object,
                             const struct custom_structure *wanted, int64_t now_us);
/* Set the condition Terminating. When the cleanup is `done`, also remove its finalizer. */
void custom_update_cleanup(struct arena *a, struct val *object, bool done, int64_t now_us);

struct custom_sweep {
    size_t n_changed; /* objects that were deleted, or marked for deletion */
    size_t n_waiting; /* objects that still wait for their finalizers */
};

/* Delete a batch of the objects of `stored`. It suspends the request's task.
 * Fails with 409 Conflict once the store has another revision of the definition `object`. */
struct kube_status *custom_sweep(struct kube_request *r, const struct kube_resource *stored,
                                 const struct val *object, struct custom_sweep *out);

#endif
