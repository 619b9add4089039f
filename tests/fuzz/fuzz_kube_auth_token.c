/* fuzz_kube_auth_token.c - no text is a valid token for a key that has signed nothing. */
#include "api/kube/jws/jws.h"
#include "base/assert.h"

static const char public_key[] =
    "-----BEGIN PUBLIC KEY-----\n"
    "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE0wavY3trNOGSMcoghYGACR46Bzl8\n"
    "bkpcPa+mQdGQRUAS971Y73kM49AXXInRH297NgO9GWGuohSMQxuI29q1wA==\n"
    "-----END PUBLIC KEY-----\n";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(4096);
    struct jws token;
    if (jws_parse(a, slice_of(data, size), &token)) {
        ASSERT(data[token.signed_part.len] == '.');
        struct jws_keys keys = {0};
        enum err e = jws_keys_add(&keys, a, slice_str(public_key), false, NULL);
        ASSERT(e == OK);
        ASSERT(!jws_verify(&token, &keys));
        jws_keys_deinit(&keys);
    }
    arena_destroy(&a);
    return 0;
}
