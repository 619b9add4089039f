/* fuzz_pairs.c - bytes become a stream of pairs from another member. Staging refuses it, or builds a
 * store whose own stream can be staged again.
 *
 * The first byte is the size of the pieces, less one. If it is odd, the compressed records get the
 * right checksums, and that of the stream is appended, which a fuzzer would not find. If its second
 * bit is set, the receiver does not compress.
 */
#include <sys/param.h>

#include "engine/engine_internal.h"
#include "engine/install.h"
#include "engine/pairs.h"
#include "engine/snapshot.h"

#define INPUT_BYTES_MAX 65536u
#define HEAD_BYTES 7u /* of a pair */

/* `arg` points to the place of this pair in the stream, and is advanced. */
static enum err mend_record(void *arg, enum bucket b, struct slice key, struct slice value,
                            struct err_ctx *ec)
{
    (void)ec;
    ASSERT(b < BUCKET_PINTLE);
    ASSERT(key.len > 0 && key.len <= BACKEND_KEY_BYTES_MAX);
    uint8_t **at = arg;
    *at += HEAD_BYTES + key.len + value.len;
    if (b == BUCKET_KEY && key.len <= RECORD_KEY_BYTES_MAX && record_is_compressed(value)) {
        value.len -= RECORD_SUM_BYTES;
        record_sum_encode(*at - RECORD_SUM_BYTES, key, value);
    }
    return OK;
}

static bool mend_records(struct bytes *stream, uint64_t *sum)
{
    struct pairs_reader reader = {0};
    uint8_t *at = stream->data;
    enum err e = pairs_read(&reader, bytes_slice(stream), mend_record, &at, NULL);
    *sum = reader.sum;
    pairs_reader_deinit(&reader);
    return e == OK;
}

static void add_checksums(struct bytes *stream)
{
    uint64_t sum = 0;
    (void)mend_records(stream, &sum); /* this sum is of the records before they were mended */
    if (mend_records(stream, &sum)) {
        uint8_t frame[HEAD_BYTES + 8] = {255, 0, 0, 0, 0, 0, 8};
        be64_put(frame + HEAD_BYTES, sum);
        bytes_add(stream, frame, sizeof(frame));
    }
}

static bool install(struct engine *e, const struct engine_config *cfg,
                    const struct store_place *place, struct slice stream, size_t piece_bytes)
{
    const struct snapshot_origin origin = {
        .index = 5, .term = 5, .conf = {.voters = {1}, .n_voters = 1}};
    struct staged *s = NULL;
    struct err_ctx ec = {{0}};
    enum err err = staged_begin(place, cfg->compresses, &s, &ec);
    for (size_t at = 0; err == OK && at < stream.len; at += piece_bytes) {
        err = staged_write(s, slice_of(stream.data + at, MIN(piece_bytes, stream.len - at)), &ec);
    }
    err = err == OK ? staged_end(s, cfg, &origin, &ec) : err;
    if (err != OK) {
        ASSERT(ec.text[0] != '\0');
        staged_discard(&s);
        return false;
    }
    ASSERT(staged_install(s, NULL) == OK);
    engine_adopt(e, &s);
    return true;
}

static void take_stream(struct engine *e, struct bytes *out)
{
    struct engine_snapshot *s = NULL;
    struct snapshot_info info;
    const size_t room = INPUT_BYTES_MAX;
    bytes_reset(out);
    ASSERT(engine_snapshot_open_pairs(e, FORM_UNCHANGED, &s, &info, NULL) == OK);
    for (size_t n = 1; n > 0; out->len += n) {
        ASSERT(engine_snapshot_read(s, bytes_reserve(out, room), room, &n, NULL) == OK);
    }
    engine_snapshot_close(&s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || size > INPUT_BYTES_MAX) {
        return 0;
    }
    struct bytes stream = {0};
    bytes_add(&stream, data + 1, size - 1);
    if (data[0] % 2 == 1) {
        add_checksums(&stream);
    }
    struct backend_mem_disk *disk = backend_mem_disk_create();
    const struct store_place place = store_place_mem(disk);
    const struct engine_config cfg = {.backend = backend_mem_disk_open(disk),
                                      .compresses = (data[0] & 2) == 0,
                                      .quota_bytes = INT64_MAX,
                                      .min_lease_ttl_s = 2,
                                      .compaction_batch_limit = 1000};
    struct engine *e = NULL;
    ASSERT(engine_open(&cfg, &e, NULL) == OK);
    if (install(e, &cfg, &place, bytes_slice(&stream), data[0] + 1u)) {
        take_stream(e, &stream);
        ASSERT(install(e, &cfg, &place, bytes_slice(&stream), stream.len));
    } else {
        ASSERT(engine_applied_index(e) == 0);
    }
    engine_close(&e);
    backend_mem_disk_destroy(&disk);
    bytes_deinit(&stream);
    return 0;
}
