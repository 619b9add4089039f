/* fuzz_archive.c - an archived log. The bytes are read as a file, and as the content of a sound
 * frame with zeros behind it. Its entries must encode to the bytes that they came from. */
#include <stdlib.h>

#include "base/assert.h"
#include "recovery/backup/archive.h"

static enum err encode_again(void *records, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    archive_add_entry(records, entry);
    return OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct err_ctx ec = {{0}};
    struct bytes records = {0};
    const struct wal_visitor visit = {.entry = encode_again, .arg = &records};
    size_t torn_bytes = 0;
    enum err e = archive_decode(slice_of(data, size), &visit, &torn_bytes, &ec);
    ASSERT(torn_bytes <= size);
    ASSERT(e == OK || e == ERR_CORRUPT);

    char *frame = NULL;
    size_t frame_bytes = 0;
    FILE *file = open_memstream(&frame, &frame_bytes);
    ASSERT(archive_write_frame(file, slice_of(data, size)));
    size_t n_zeros = size % 64;
    for (size_t i = 0; i < n_zeros; i++) {
        ASSERT(fputc(0, file) == 0);
    }
    ASSERT(fclose(file) == 0);
    bytes_reset(&records);
    e = archive_decode(slice_of(frame, frame_bytes), &visit, &torn_bytes, &ec);
    ASSERT(e != OK || torn_bytes == n_zeros);
    ASSERT(slice_eq(bytes_slice(&records), slice_of(data, e == OK ? size : records.len)));
    bytes_deinit(&records);
    free(frame);
    return 0;
}
