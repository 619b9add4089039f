/* Protobuf: what is accepted can be stored, and the stored JSON is accepted too. */
#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/protobuf.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct val *v = kube_protobuf_parse(a, slice_of(data, size), NULL, NULL);
    const struct kube_type *type = kube_type_of_kind(val_str(v, "apiVersion"), val_str(v, "kind"));
    if (type != NULL && kube_normalize(a, v, type, NULL) == NULL) {
        struct val *stored = kube_json_parse_stored(a, kube_json_encode(a, v, type), type);
        ASSERT(stored != NULL);
        ASSERT(kube_normalize(a, stored, type, NULL) == NULL);
    }
    arena_destroy(&a);
    return 0;
}
