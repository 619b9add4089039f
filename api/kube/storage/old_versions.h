/* old_versions.h - the versions of built-in kinds that a store may hold beside the served ones.
 *
 * What        An upgrade of Kubernetes rewrites nothing, so an object keeps the version and the
 *             fields of its last write. The table has each version that kube-apiserver 1.34 to 1.37
 *             can read. A version that is neither served nor listed is never decoded.
 * Callers     value.c.
 * Thread      any.
 * Source      kubernetes.io, "Deprecated API Migration Guide"; api/kube/README.md, "Old versions".
 */
#ifndef API_KUBE_STORAGE_OLD_VERSIONS_H
#define API_KUBE_STORAGE_OLD_VERSIONS_H

#include "api/kube/object/val.h"
#include "api/kube/schema/resource.h"

struct old_version {
    const struct kube_resource *today; /* the served resource that the object is converted to */
    const char *const *api_versions;
    const struct kube_type *layout; /* the type that decodes this version; NULL: today->type */
    /* Converts an object in place: it applies this version's own defaults, and moves fields to
     * where they are today. The caller applies today's defaults afterwards. It is NULL if those are
     * all that the object needs. */
    void (*upgrade)(struct arena *a, struct val *object);
};

extern const struct old_version old_versions[]; /* ends with a row of zeros */

/* The row for an object under the keys of `resource`; NULL when there is none. */
const struct old_version *old_version_find(const struct kube_resource *resource,
                                           const char *api_version);
const struct kube_type *old_version_layout(const struct old_version *version);

#endif
