/* YAML: what parses is the same after it has been written and parsed again. */
#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    VAL_EACH (document, kube_yaml_parse_all(a, slice_of(data, size), NULL)) {
        const struct val *v = kube_json_parse(a, kube_json_encode(a, document, NULL), NULL);
        struct bytes out = {0};
        kube_yaml_write(&out, v);
        ASSERT(val_equal(kube_yaml_parse(a, bytes_slice(&out), NULL), v));
        bytes_deinit(&out);
    }
    arena_destroy(&a);
    return 0;
}
