/* meta.h - references to objects.
 *
 * What        What controllers need beyond api/kube/object/meta.h.
 * Callers     controllers and their framework.
 * Thread      any.
 */
#ifndef CONTROLLERS_FRAME_META_H
#define CONTROLLERS_FRAME_META_H

#include "api/kube/object/meta.h"
#include "controllers/frame/cache.h"

/* Whether a reference with this apiVersion and kind points at `resource`, in any version. */
bool meta_is_kind_of(const struct kube_resource *resource, const char *api_version,
                     const char *kind);
/* An OwnerReference with `controller` and `blockOwnerDeletion`. */
struct val *meta_controller_reference(struct arena *a, const struct val *owner);
/* A core/v1 ObjectReference. */
struct val *meta_object_reference(struct arena *a, const struct val *object);

#endif
