/* A JWK Set, a NUL, and a token: any set is read or refused, and its keys can be used. */
#include "api/kube/jws/jws.h"
#include "api/kube/object/json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t len = size > 0 ? strnlen((const char *)data, size) : 0;
    struct arena *a = xarena_create(0);
    struct jws_keys keys = {0};
    struct jws token;
    if (jws_keys_add_set(&keys, a, kube_json_parse(a, slice_of(data, len), NULL), NULL) == OK &&
        len < size && jws_parse(a, slice_of(data + len + 1, size - len - 1), &token)) {
        ASSERT(!jws_verify(&token, &keys) || jws_knows_algorithm(val_str(token.header, "alg")));
    }
    for (size_t i = 0; i < keys.n; i++) {
        ASSERT(val_has(jws_key_describe(a, &keys.keys[i]), "kty"));
    }
    jws_keys_deinit(&keys);
    arena_destroy(&a);
    return 0;
}
