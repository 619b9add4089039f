/* Any bytes are the envelope of a KMS plugin or are refused. A source survives the way to the
 * plugin and back, and what is sealed with it opens again. */
#include "api/kube/storage/envelope.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void seal_and_open(struct arena *a, const struct envelope *fresh, struct slice text)
{
    struct slice key = slice_str("/key");
    struct cipher *cipher = cipher_create(CIPHER_SEEDED, slice_of((const uint8_t[32]){1}, 32));
    struct envelope sealed;
    ASSERT(envelope_parse(a, envelope_seal(a, slice_str(""), fresh->source, cipher, key, text),
                          &sealed) == NULL);
    ASSERT(slice_eq(sealed.source, fresh->source) && sealed.kind == CIPHER_SEEDED);
    uint8_t *opened = xarena_alloc(a, sealed.data.len);
    size_t len = 0;
    ASSERT(cipher_open(cipher, key, sealed.data, opened, &len));
    ASSERT(slice_eq(slice_of(opened, len), text));
    ASSERT(!cipher_open(cipher, key, text, opened, &len));
    cipher_destroy(&cipher);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct envelope stored;
    struct envelope fresh;
    if (envelope_parse(a, slice_of(data, size), &stored) == NULL &&
        envelope_of_reply(a, envelope_request(a, stored.source), &fresh) == NULL) {
        ASSERT(slice_eq(fresh.key_id, stored.key_id));
        seal_and_open(a, &fresh, slice_of(data, size));
    }
    arena_destroy(&a);
    return 0;
}
