/* untouched.h - the large parts of an object that a merge patch or a strategic patch cannot change.
 *
 * What        Such a part need not be decoded, patched and normalized a second time: the result
 *             takes it from the old object.
 * Callers     api/kube/write, for built-in kinds.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_PATCH_UNTOUCHED_H
#define API_KUBE_PATCH_UNTOUCHED_H

#include "api/kube/object/val.h"

/* Returns those of the paths spec, status and metadata.managedFields that `patch` cannot change.
 * The list ends with NULL. */
const char *const *kube_patch_untouched(struct arena *a, const struct val *patch);
/* Copies spec and status from `old` to the normalized `result`, if they are among the `untouched`
 * paths. managedFields need not be copied, because fields_update then takes those of `old`. */
void kube_patch_restore(struct arena *a, struct val *result, const struct val *old,
                        const char *const *untouched);

#endif
