/* fuzz_kube_patch_kinds.c - any patch on any object, as each of the three kinds.
 *
 * The input is the JSON list [object, patch]. The patch must stay as it is, the result must be a
 * sound tree, and a merge patch must change nothing when it is applied again.
 */
#include "api/kube/object/json.h"
#include "api/kube/patch/patch.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_tree(const struct val *v)
{
    size_t n = 0;
    VAL_EACH (child, v) {
        ASSERT(child->next != NULL || child == v->last);
        ASSERT(v->type == VAL_LIST || val_get_slice(v, val_key(child)) == child);
        check_tree(child);
        n++;
    }
    ASSERT(n == val_count(v, ""));
}

static void run(struct arena *a, const struct val *object, const struct val *patch)
{
    const struct val *original = val_copy(a, patch);
    struct val *result = val_clone(a, object);
    if (kube_patch_json(a, result, patch) == NULL) {
        check_tree(result);
    }
    result = val_clone(a, object);
    if (object->type == VAL_MAP && patch->type == VAL_MAP &&
        kube_patch_strategic(a, KUBE_TYPE(core_v1_Pod), result, patch) == NULL) {
        check_tree(result);
    }
    result = val_clone(a, object);
    kube_patch_merge(a, result, patch);
    check_tree(result);
    struct val *again = val_clone(a, result);
    kube_patch_merge(a, again, patch);
    ASSERT(val_equal(again, result));
    ASSERT(val_equal(patch, original));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(4096);
    const struct val *object = val_first(kube_json_parse(a, slice_of(data, size), NULL));
    if (object != NULL && object->next != NULL) {
        run(a, object, object->next);
    }
    arena_destroy(&a);
    return 0;
}
