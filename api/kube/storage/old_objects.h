/* old_objects.h - built-in objects as an earlier Kubernetes stored them.
 *
 * What        An upgrade of Kubernetes rewrites nothing, so an object keeps the version and the
 *             fields of its last write. A version that is not listed here has today's layout.
 * Callers     value.c.
 * Thread      the arena's owner.
 * Source      kubernetes.io, "Deprecated API Migration Guide" and "IPv4/IPv6 dual-stack".
 */
#ifndef API_KUBE_STORAGE_OLD_OBJECTS_H
#define API_KUBE_STORAGE_OLD_OBJECTS_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

struct old_version {
    const char *api_version, *kind;
    const struct kube_type *type;
    /* Give an object of that type today's fields, in place. */
    void (*upgrade)(struct arena *a, struct val *object);
};

/* The row for the apiVersion and the kind of `object`; NULL when it needs no conversion. */
const struct old_version *old_version_of(const struct val *object);

/* Give a Service from before dual stack its clusterIPs and IP families. `ranges` are those of the
 * cluster's Services, the primary one first; NULL stands for IPv4. */
void old_service_complete(struct arena *a, struct val *service, const char *const *ranges);

#endif
