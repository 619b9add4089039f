/* patch.h - JSON patch, merge patch and strategic merge patch on trees.
 *
 * What        Each function changes `object` in place and leaves `patch` as it is. The object
 *             then shares strings with the patch. After a failure the object is half changed.
 * Callers     api/kube/write; admission, for the patches of webhooks and policies.
 * Thread      the arena's owner.
 * Invariants  Time and memory are bounded by the size of the inputs and the limits below.
 */
#ifndef API_KUBE_PATCH_PATCH_H
#define API_KUBE_PATCH_PATCH_H

#include "api/kube/object/status.h"

/* A JSON patch with more operations gets 413. */
#define KUBE_PATCH_OPERATIONS_MAX 10000u
/* A JSON patch whose `copy` operations add more bytes of JSON gets 413. */
#define KUBE_PATCH_COPY_BYTES_MAX ((size_t)3 << 20)
/* A patch whose searches have to visit more values than this gets 413. */
#define KUBE_PATCH_STEPS_MAX ((size_t)50000000)

struct kube_type;

/* Applies a JSON patch (RFC 6902) with upstream's leniencies, such as a `replace` of a missing
 * member. Errors: 400 if the patch is no list; 413 for a limit above; 422 if an operation fails. */
struct kube_status *kube_patch_json(struct arena *a, struct val *object, const struct val *patch);

/* Applies a JSON merge patch (RFC 7396). */
void kube_patch_merge(struct arena *a, struct val *object, const struct val *patch);

/* A merge patch that merges lists by the keys of `type` and follows the directives $patch,
 * $retainKeys, $setElementOrder and $deleteFromPrimitiveList. Both trees are maps.
 * Errors: 400, 422 or 500, as upstream reports each mistake. */
struct kube_status *kube_patch_strategic(struct arena *a, const struct kube_type *type,
                                         struct val *object, const struct val *patch);

/* `v` as Go's %v prints it, which upstream's messages about patches use. */
const char *kube_patch_describe(struct arena *a, const struct val *v);

#endif
