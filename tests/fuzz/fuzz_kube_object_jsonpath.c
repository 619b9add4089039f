/* fuzz_kube_object_jsonpath.c - the first line is a path, and the rest is the JSON to search. */
#include "api/kube/object/json.h"
#include "api/kube/object/jsonpath.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(4096);
    char *json = str_of_slice(a, slice_of(data, size));
    const struct jsonpath *path = NULL;
    if (jsonpath_parse(a, strsep(&json, "\n"), &path) == NULL && json != NULL) {
        const struct val *root = kube_json_parse(a, slice_str(json), NULL);
        const struct val *found = jsonpath_first(path, root);
        ASSERT(found == NULL || strstr(kube_json_text(a, root), kube_json_text(a, found)) != NULL);
    }
    arena_destroy(&a);
    return 0;
}
