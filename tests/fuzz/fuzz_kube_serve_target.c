/* fuzz_kube_serve_target.c - a handler acts on the very object that was authorized. */
#include "api/kube/serve/target.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct kube_request r = {
        .arena = a,
        .method = size % 2 == 0 ? "GET" : "DELETE",
        .path = str_of_slice(a, slice_of(data, size)),
        .namespace = "",
    };
    r.target.namespace = "";
    kube_target_parse(&r);
    if (r.target.is_resource) {
        ASSERT(str_eq(r.name, r.target.name));
        ASSERT(str_eq(r.namespace, r.target.namespace) || str_eq(r.target.plural, "namespaces"));
        ASSERT(strchr(r.name, '/') == NULL);
        ASSERT(str_ends(r.path, r.rest));
    }
    arena_destroy(&a);
    return 0;
}
