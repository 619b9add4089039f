/* fuzz_stored_record.c - compressed records from a damaged store, and values on their way into one.
 *
 * The input is taken for the body of a record whose last checksum is right, so that it reaches zstd.
 * It is also compressed as a value, and must then come back.
 */
#include <stdint.h>

#include "base/assert.h"
#include "engine/compress.h"
#include "engine/stored_record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define REVISION 7

/* Returns the KeyValue, or NULL. */
static struct buf *read_body(struct slice key, struct slice body)
{
    struct bytes stored = {0};
    bytes_add(&stored, body.data, body.len);
    record_sum_encode(bytes_reserve(&stored, RECORD_SUM_BYTES), key, body);
    stored.len += RECORD_SUM_BYTES;
    struct savings savings = {0};
    record_count_savings(&savings, 1, bytes_slice(&stored));
    ASSERT(savings.length_bytes >= 0 && savings.length_bytes < COMPRESS_BYTES_MAX);

    struct stored_record record;
    struct slice kv = bytes_slice(&stored);
    struct buf *hold = NULL;
    bool parses = stored_record_parse(key, bytes_slice(&stored), &record, NULL) == OK;
    if (record_read(key, &kv, &hold) == OK && parses) {
        ASSERT(record.version.kv_bytes == kv.len);
        ASSERT(record.checksum == record_sum(key, kv));
    }
    bytes_deinit(&stored);
    return hold;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t bytes[RECORD_KEY_BYTES_MAX];
    struct slice key = slice_of(bytes, record_key_encode(bytes, (struct rev){REVISION, 0}, false));
    struct buf *again = read_body(key, slice_of(data, size));
    buf_unref(&again);

    const struct kv_view view = {slice_str("key"), 3, REVISION, 2, slice_of(data, size), 0};
    struct buf *kv = kv_encode_buf(&view);
    struct buf *body = record_compress(key, buf_slice(kv), record_sum(key, buf_slice(kv)));
    if (body != NULL) {
        again = read_body(key, buf_slice(body));
        ASSERT(slice_eq(buf_slice(again), buf_slice(kv)));
    }
    buf_unref(&again);
    buf_unref(&body);
    buf_unref(&kv);
    return 0;
}
