/* adoption.h - which objects belong to a workload.
 *
 * What        An owner adopts the orphans that its selector matches, and releases the objects that
 *             no longer match.
 * Callers     controllers/manager/workload.
 * Thread      the manager's.
 * Invariants  The owner is read from the server before an adoption. A stale owner would otherwise
 *             take back what the garbage collector has just orphaned.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_ADOPTION_H
#define CONTROLLERS_MANAGER_WORKLOAD_ADOPTION_H

#include "controllers/manager/workload/common.h"

struct adoption {
    const struct kube_resource *owner_resource, *child_resource;
    const struct val *owner;
    /* Optional: a child for which `matters` returns false is neither adopted nor released. */
    bool (*matters)(const struct val *child);
    /* Optional: `fits` is a test that a child has to pass in addition to the owner's selector. */
    bool (*fits)(const struct val *owner, const struct val *child);
    const char *finalizer; /* optional: added to a child at adoption, and removed at release */
    /* Optional: the objects that name the owner, if the caller needs only some of them. */
    const struct objects *known;
};

/* Find the owner's objects. Returns false when ownership has to change first: the sync must then
 * end, and the key comes again. */
bool adoption_claim(struct sync *s, const struct adoption *adoption, struct objects *out);
/* The objects of the owner's namespace that name it as their controller. */
struct objects adoption_children(const struct sync *s, const struct kube_resource *resource,
                                 const struct val *owner);
/* The cached object of `resource` that controls `child`, or NULL. */
const struct val *adoption_owner(const struct sync *s, const struct kube_resource *resource,
                                 const struct val *child);
/* For `changed`: queue the child's controller, or each of the controller's own objects that could
 * adopt it. */
controller_changed_fn adoption_enqueue;
/* A strategic merge patch that removes one finalizer. */
struct val *adoption_finalizer_removal(struct arena *a, const char *finalizer);

#endif
