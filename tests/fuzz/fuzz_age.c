/* fuzz_age.c - any bytes as a key, as an encrypted file, and as content that must come back. */
#include "api/age/internal.h"
#include "base/text.h"

/* The encrypted files of the corpus are for this key. */
static const struct age_identities identities = {.keys = {{1, 2, 3}}, .n = 1};

/* In two pieces, so that a piece can end anywhere. */
static enum err pass(struct age_stream *stream, struct slice data)
{
    size_t first = data.len > 0 ? data.data[data.len - 1] % data.len : 0;
    enum err e = byte_sink_write(age_sink(stream), slice_of(data.data, first), NULL);
    if (e == OK && first < data.len) {
        e = byte_sink_write(age_sink(stream), slice_of(data.data + first, data.len - first), NULL);
    }
    e = e == OK ? age_commit(&stream, NULL) : e;
    age_abort(&stream);
    return e;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size);
    struct age_recipients recipients = {.n = 1};
    struct arena *a = xarena_create(0);
    (void)age_key_decode(str_of_slice(a, input), "age", recipients.keys[0]);
    arena_destroy(&a);

    struct bytes sealed = {0}, opened = {0};
    enum err e = pass(age_decrypt_begin(&identities, byte_sink_to_bytes(&opened)), input);
    ASSERT(e == OK || e == ERR_CORRUPT || e == ERR_PERM);
    ASSERT(e != OK || slice_eq(bytes_slice(&opened), slice_str("content")));

    bytes_reset(&opened);
    age_public_key(identities.keys[0], recipients.keys[0]);
    ASSERT(pass(age_encrypt_begin(&recipients, byte_sink_to_bytes(&sealed)), input) == OK);
    e = pass(age_decrypt_begin(&identities, byte_sink_to_bytes(&opened)), bytes_slice(&sealed));
    ASSERT(e == OK);
    ASSERT(slice_eq(bytes_slice(&opened), input));
    bytes_deinit(&sealed);
    bytes_deinit(&opened);
    return 0;
}
