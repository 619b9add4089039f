/* Rules of the built-in kinds. The input is {"plural", "subresource", "object", "old"}. Defaults
 * are stable, and no write changes the stored object, however invalid the two objects are.
 * An accepted object can be stored and has a cell for each column. */
#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "api/kube/rules/convert.h"
#include "api/kube/rules/rules.h"
#include "api/kube/table/table.h"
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

static void store(struct arena *a, const struct kube_resource *resource, struct val *object)
{
    const struct kube_resource *stored = resource->stored;
    kube_convert(a, object, resource->api_version, stored->api_version);
    object = kube_json_parse_body(a, kube_json_encode(a, object, stored->type), NULL);
    ASSERT(object == NULL || kube_normalize(a, object, stored->type, NULL) == NULL);
    const struct kube_table *table = kube_table_find(stored->group, stored->kind);
    ASSERT(val_count(kube_table_row(a, table, object, 1711800000000000), "cells") >=
           val_count(kube_table_columns(a, table), ""));
    if (object != NULL && str_eq(stored->plural, "horizontalpodautoscalers")) {
        kube_convert(a, object, stored->api_version, "autoscaling/v1");
    }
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
    const char *subresource = val_str(input, "subresource");
    bool served = change.old != NULL && kube_subresource_find(resource, subresource) != NULL;
    change.subresource = served ? subresource : "";
    const char *stored = kube_json_text(a, change.old);
    kube_prepare(&change);
    const struct kube_status *failure = kube_validate(&change);
    ASSERT(failure == NULL || failure->code == 422);
    ASSERT(str_eq(stored, kube_json_text(a, change.old)));
    if (failure == NULL && resource->key != NULL) {
        store(a, resource, change.object);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const struct val *input = kube_json_parse(a, slice_of(data, size), NULL);
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        if (val_str_is(input, "plural", kube_resources[i].plural)) {
            write_object(a, &kube_resources[i], input);
        }
    }
    arena_destroy(&a);
    return 0;
}
