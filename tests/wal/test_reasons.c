/* test_reasons.c - each check of a replay refuses what only it can see, and says why.
 *
 * A flipped bit seldom gets past the first checksum. So these logs are written field by field,
 * with valid checksums: a segment with a batch of one entry, and the head of the next segment. */
#include "tests/wal/support.h"

#include "base/assert.h"
#include "base/hash.h"
#include "wal/format.h"
#include "wal/read.h"

enum {
    PAYLOAD_BYTES = 5,
    BATCH_AT = WAL_SEGMENT_HEAD_BYTES,
    RECORD_AT = BATCH_AT + WAL_BATCH_HEAD_BYTES,
    PAYLOAD_AT = RECORD_AT + WAL_RECORD_HEAD_BYTES,
    END = PAYLOAD_AT + WAL_ALIGN,
    SLACK = 128, /* zeroes behind the batch */
};

/* Each number is added to the right value of its field. */
static const struct forgery {
    const char *reason; /* NULL: the log is sound */
    int64_t first_index, chain_start, file_bytes;
    int64_t batch_index, batch_term, batch_offset, batch_bytes, durable, n_records;
    int64_t kind, length, index, chain;
    int64_t next_sequence, next_index, next_term, next_chain, next_last_chain, next_end;
    size_t flipped_byte;
} forgeries[] = {
    {.reason = NULL},
    {NULL, .file_bytes = -SLACK},
    {"byte 0: segment head: wrong magic number", .flipped_byte = 1},
    {"byte 0: segment head: checksum mismatch", .flipped_byte = 200},
    {"chain start does not fit its seed", .chain_start = 1},
    {"first index is 0", .first_index = -1},
    {"1.seg: byte 0: segment head: cut short", .file_bytes = BATCH_AT - 1 - END - SLACK},
    {"1.seg: byte 4096: batch head: cut short", .file_bytes = BATCH_AT - END - SLACK},
    {"batch head: cut short", .file_bytes = RECORD_AT - 1 - END - SLACK},
    {"batch: cut short", .file_bytes = RECORD_AT - END - SLACK},
    {"batch: cut short", .file_bytes = -SLACK - 1},
    {"record head: checksum mismatch", .flipped_byte = BATCH_AT},
    {"batch head: checksum mismatch", .flipped_byte = RECORD_AT - 1},
    {"from another segment or offset", .batch_offset = WAL_ALIGN},
    {"impossible numbers", .batch_bytes = 1},
    {"impossible numbers", .batch_bytes = RECORD_AT - END - 8},
    {"impossible numbers", .batch_bytes = INT64_MIN},
    {"impossible numbers", .durable = 1},
    {"its batch runs past the end", .batch_bytes = WAL_ALIGN},
    {"its length is not that of its records", .n_records = -1},
    {"its last entry is not that of its records", .batch_index = 1},
    {"its last entry is not that of its records", .batch_term = 1},
    {"record head: cut short", .n_records = 1},
    {"record head: checksum mismatch", .flipped_byte = RECORD_AT},
    {"record head: chain mismatch", .chain = 1},
    {"impossible length", .length = -PAYLOAD_BYTES - 1},
    {"impossible length",
     .length = WAL_RECORD_BYTES_MAX - WAL_RECORD_HEAD_BYTES - PAYLOAD_BYTES + 1},
    {"record: runs past the end",
     .length = WAL_RECORD_BYTES_MAX - WAL_RECORD_HEAD_BYTES - PAYLOAD_BYTES},
    {"record payload: checksum mismatch", .flipped_byte = PAYLOAD_AT},
    {"record padding: not zero", .flipped_byte = END - 1},
    {"unknown kind", .kind = WAL_KIND_BATCH - WAL_KIND_ENTRY},
    {"unknown kind", .kind = WAL_KIND_PAD + 1 - WAL_KIND_ENTRY},
    {"hard state: wrong length", .kind = WAL_KIND_HARD_STATE - WAL_KIND_ENTRY},
    {"a gap in the indexes", .index = 1},
    {"a gap in the indexes", .index = -1},
    {"2.seg: byte 0: segment head: the file was segment 3", .next_sequence = 1},
    {"chain does not continue the segment before", .next_chain = 1},
    {"chain does not continue the segment before", .next_end = BATCH_AT - END},
    {"last entry is not that of the segment before", .next_index = 1},
    {"last entry is not that of the segment before", .next_term = 1},
    {"last entry is not that of the segment before", .next_last_chain = 1},
    {"impossible end of the segment before", .next_end = 1},
    {"impossible end of the segment before", .next_end = BATCH_AT - END - 8},
    {"byte 4232: record head: length is 0", .next_end = SLACK},
};

static uint64_t plus(uint64_t right, int64_t error)
{
    return right + (uint64_t)error;
}

/* Returns the chain after the entry. */
static uint64_t write_first(struct vfs *disk, const struct forgery *f)
{
    uint8_t file[END + SLACK] = {0};
    struct wal_segment_head head = {
        .sequence = 1, .first_index = plus(1, f->first_index), .starts_over = true};
    head.chain_start = plus(wal_segment_chain(&head), f->chain_start);
    wal_segment_head_encode(&head, file);
    struct wal_batch_head batch = {
        .record = {.index = plus(1, f->batch_index), .term = plus(1, f->batch_term)},
        .segment = head.chain_start,
        .sequence = 1,
        .offset = plus(BATCH_AT, f->batch_offset),
        .bytes = plus(END - BATCH_AT, f->batch_bytes),
        .durable = plus(BATCH_AT, f->durable),
        .n_records = (uint32_t)plus(1, f->n_records)};
    wal_batch_head_encode(&batch, head.chain_start, file + BATCH_AT);
    struct wal_record record = {
        .length = (uint32_t)plus(WAL_RECORD_HEAD_BYTES + PAYLOAD_BYTES, f->length),
        .payload_crc = crc32c(0, file + PAYLOAD_AT, PAYLOAD_BYTES),
        .kind = (uint16_t)plus(WAL_KIND_ENTRY, f->kind),
        .index = plus(1, f->index),
        .term = 1};
    wal_record_encode(&record, plus(batch.record.chain, f->chain), file + RECORD_AT);
    file[f->flipped_byte] ^= f->flipped_byte != 0;
    write_at(disk, "0000000000000001.seg", 0, file, plus(sizeof file, f->file_bytes));
    return record.chain;
}

static void write_second(struct vfs *disk, const struct forgery *f, uint64_t chain)
{
    uint8_t file[WAL_SEGMENT_HEAD_BYTES];
    struct wal_segment_head head = {.sequence = plus(2, f->next_sequence),
                                    .first_index = plus(2, f->next_index),
                                    .previous_end = plus(END, f->next_end),
                                    .previous_chain = plus(chain, f->next_chain),
                                    .last_term = plus(1, f->next_term),
                                    .last_chain = plus(chain, f->next_last_chain)};
    head.chain_start = wal_segment_chain(&head);
    wal_segment_head_encode(&head, file);
    write_at(disk, "0000000000000002.seg", 0, file, sizeof file);
}

static void assert_replay(const struct forgery *f, bool is_sealed, uint64_t last_index)
{
    struct vfs *disk = image_disk(&(struct image){0});
    uint64_t chain = write_first(disk, f);
    if (is_sealed) {
        write_second(disk, f, chain);
    }
    struct err_ctx ec = {0};
    struct wal_identity id;
    uint64_t last = 0;
    enum err e = wal_read(disk, DIR_NAME, false, NULL, &id, &last, &ec);
    if (f->reason == NULL ? e != OK || last != last_index
                          : e != ERR_CORRUPT || strstr(ec.text, f->reason) == NULL) {
        fail_msg("expected \"%s\", but got \"%s\"", f->reason != NULL ? f->reason : "", ec.text);
    }
    vfs_mem_destroy(&disk);
}

static void each_fault_has_its_own_reason(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(forgeries); i++) {
        assert_replay(&forgeries[i], true, 1);
    }
}

static void only_what_a_crash_explains_is_a_torn_tail(void **state)
{
    (void)state;
    assert_replay(&(struct forgery){.flipped_byte = PAYLOAD_AT}, false, 0);
    assert_replay(&(struct forgery){.file_bytes = -SLACK - 1}, false, 0);
    assert_replay(&(struct forgery){.file_bytes = -SLACK}, false, 1);
    assert_replay(&(struct forgery){"a gap in the indexes", .index = 1}, false, 0);
    assert_replay(&(struct forgery){"its last entry is not", .batch_term = 1}, false, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_fault_has_its_own_reason),
        cmocka_unit_test(only_what_a_crash_explains_is_a_torn_tail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
