/* alike.h - whether two trees would be written as the same JSON, without writing them.
 *
 * What        Comparisons that stop at the first difference.
 * Callers     field ownership, the pool of the controllers' cache, and their updates.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_ALIKE_H
#define API_KUBE_OBJECT_ALIKE_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

/* Whether two trees have the same values, of the same types and in the same order. Neither may be
 * NULL. */
bool val_identical(const struct val *x, const struct val *y);
/* Whether kube_json_encode gives the same text for both. */
bool kube_json_alike(struct arena *a, const struct val *x, const struct val *y,
                     const struct kube_type *type);

#endif
