/* fuzz_kube_auth_token_file.c - a token file is read or explained, and has no empty token. */
#include "api/kube/auth/token_file.h"
#include "api/kube/identity/cache.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct dict users = {.arena = xarena_create(4096)};
    struct err_ctx ec = {0};
    enum err e = token_file_parse(slice_of(data, size), &users, &ec);
    ASSERT((e == OK) == (ec.text[0] == '\0'));
    struct credential_digest empty = credential_digest(slice_str(""));
    ASSERT(dict_get(&users, slice_of(&empty, sizeof empty)) == NULL);
    arena_destroy(&users.arena);
    return 0;
}
