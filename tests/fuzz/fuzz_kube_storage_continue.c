/* Continue tokens: any text is refused with 400, or decodes to a token that survives a round trip. */
#include "api/kube/storage/continue.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(struct arena *a, const char *text)
{
    struct continue_token token;
    struct continue_token again;
    const struct kube_status *failure = continue_decode(a, text, &token);
    if (failure != NULL) {
        ASSERT(failure->code == 400);
        return;
    }
    ASSERT(token.revision != 0);
    ASSERT(continue_decode(a, continue_encode(a, &token), &again) == NULL);
    ASSERT(again.revision == token.revision);
    ASSERT(slice_eq(again.start, token.start));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    check(a, str_of_slice(a, slice_of(data, size)));
    check(a, str_base64(a, slice_of(data, size), BASE64_URL_UNPADDED));
    arena_destroy(&a);
    return 0;
}
