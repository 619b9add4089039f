/* Stored values: any bytes are refused with 500, or can be spliced and converted safely. */
#include "api/kube/schema/resource.h"
#include "api/kube/storage/value.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(struct arena *a, const struct kube_resource *resource, struct slice value)
{
    struct store_kv kv = {.key = slice_str("/key"), .value = value, .mod_revision = 7};
    struct stored object;
    const struct kube_status *failure =
        stored_from_values(&(struct storage_config){0}, NULL, a, resource, &kv, 1, &object);
    if (failure == NULL) {
        struct bytes out = {0};
        stored_write(&out, &object, STORED_WHOLE);
        ASSERT(out.len >= object.json.len);
        stored_write(&out, &object, STORED_ITEM);
        stored_write(&out, &object, STORED_METADATA);
        bytes_deinit(&out);
        failure = stored_to_value(NULL, a, resource, object.json, &value);
    }
    ASSERT(failure == NULL || failure->code == 500);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct slice value = slice_of(data, size);
    check(a, KUBE_RESOURCE(pods), value);
    check(a, KUBE_RESOURCE(events_v1_events), value);
    check(a, KUBE_RESOURCE(autoscaling_v1_horizontalpodautoscalers), value);
    check(a, KUBE_RESOURCE(customresourcedefinitions), value);
    check(a, KUBE_RESOURCE(services), value);
    check(a, KUBE_RESOURCE(ingresses), value);
    check(a, KUBE_RESOURCE(endpointslices), value);
    check(a, KUBE_RESOURCE(poddisruptionbudgets), value);
    check(a, KUBE_RESOURCE(resourceclaimtemplates), value);
    check(a, KUBE_RESOURCE(resourceslices), value);
    arena_destroy(&a);
    return 0;
}
