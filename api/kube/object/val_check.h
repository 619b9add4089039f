/* val_check.h - catch reads of fields that an object cannot have.
 *
 * What        With PINTLE_CHECK_PATHS each map of a watched object remembers its built-in type and
 *             the fields that val_keep has dropped. Reading another type's field or a dropped one
 *             then ends the process. The API server's trees are not noted, because most of its
 *             rules serve several types.
 * Callers     the informer, val_keep and val_at.
 * Thread      the arena's owner.
 * Invariants  Only literal paths are checked, so no input can end the process by naming a field.
 *             Neither are maps that were built by hand, or that have a member of another type.
 */
#ifndef API_KUBE_OBJECT_VAL_CHECK_H
#define API_KUBE_OBJECT_VAL_CHECK_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

/* Records the type of each map in the tree, for later checks. `v` and `type` may be NULL. It does
 * nothing unless PINTLE_CHECK_PATHS is defined. */
void val_note_types(struct val *v, const struct kube_type *type);

#ifdef PINTLE_CHECK_PATHS
void val_note_kept(struct val *map, const char *const *paths);
void val_check_path(const struct val *v, const char *path);
#else
#define val_note_kept(map, paths) ((void)0)
#define val_check_path(v, path) ((void)0)
#endif

#endif
