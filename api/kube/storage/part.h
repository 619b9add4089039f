/* part.h - some members of a stored object.
 *
 * What        storage_decode for a reader that needs little of a large object.
 * Callers     views and lookups.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_STORAGE_PART_H
#define API_KUBE_STORAGE_PART_H

#include "api/kube/storage/storage.h"

/* Decodes only the members at `paths`, and the name, namespace, uid and resourceVersion. If `paths`
 * is NULL, it decodes all but managedFields. Fails with 500 for damaged JSON. */
struct kube_status *storage_decode_part(struct arena *a, const struct kube_resource *resource,
                                        const struct stored *object, const char *const *paths,
                                        struct val **out);

#endif
