/* Rules of core/v1. The input is {"plural", "subresource", "object", "old"}. Defaults are stable,
 * and no write changes the stored object, however invalid the two objects are. */
#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "api/kube/rules/rules.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct val *decoded(struct arena *a, const struct kube_type *type, struct val *v)
{
    if (!val_is(v, VAL_MAP) || kube_normalize(a, v, type, NULL) != NULL) {
        return NULL;
    }
    kube_apply_defaults(a, type, v);
    struct val *again = val_clone(a, v);
    kube_apply_defaults(a, type, again);
    ASSERT(slice_eq(kube_json_encode(a, v, type), kube_json_encode(a, again, type)));
    return v;
}

static void write_object(struct arena *a, const struct kube_resource *resource,
                         const struct val *input)
{
    struct kube_change change = {.arena = a,
                                 .resource = resource,
                                 .object = decoded(a, resource->type, val_get(input, "object")),
                                 .old = decoded(a, resource->type, val_get(input, "old"))};
    if (change.object == NULL) {
        return;
    }
    change.subresource = change.old != NULL ? val_str(input, "subresource") : "";
    const char *stored = kube_json_text(a, change.old);
    kube_prepare(&change);
    const struct kube_status *failure = kube_validate(&change);
    ASSERT(failure == NULL || failure->code == 422);
    ASSERT(str_eq(stored, kube_json_text(a, change.old)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const struct val *input = kube_json_parse(a, slice_of(data, size), NULL);
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        if (kube_resources[i].group[0] == '\0' &&
            val_str_is(input, "plural", kube_resources[i].plural)) {
            write_object(a, &kube_resources[i], input);
        }
    }
    arena_destroy(&a);
    return 0;
}
