/* archive.c - see archive.h. */
#include "recovery/backup/archive.h"

#include <endian.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "base/assert.h"
#include "base/files.h"
#include "base/mem.h"

#define LEVEL 1 /* zstd's fastest regular level, because the member serves clients meanwhile */
/* Entries that are this large on average get a quicker level, as such values do in the store
 * (engine/compress.c). */
#define LARGE_ENTRY_BYTES (64u << 10)
#define LARGE_LEVEL (-20)
#define ENTRY_TYPE_MAX 2u
/* This many zeros at the end of a file are taken for data that never reached the disk. Fewer may be
 * real bytes, such as a part of the last frame's checksum. */
#define LOST_ZEROS_MIN 8u
enum { INDEX, TERM, TYPE, LENGTH, N_FIELDS };

size_t archive_stem_length(const char *name, const char *suffix)
{
    size_t n = strlen(name) > strlen(suffix) ? strlen(name) - strlen(suffix) : 0;
    return strcmp(name + n, suffix) == 0 ? n : 0;
}

void archive_add_entry(struct bytes *records, const struct wal_entry *entry)
{
    struct slice data = buf_slice(entry->data);
    const uint64_t head[N_FIELDS] = {htobe64(entry->index), htobe64(entry->term),
                                     htobe64(entry->type), htobe64(data.len)};
    bytes_add(records, head, ARCHIVE_RECORD_HEAD_BYTES);
    bytes_add(records, data.data, data.len);
}

static void pack(struct slice content, int level, struct bytes *out)
{
    ASSERT(content.len <= ARCHIVE_FRAME_BYTES_MAX);
    ZSTD_CCtx *zstd = ZSTD_createCCtx();
    ASSERT(zstd != NULL);
    ZSTD_CCtx_setParameter(zstd, ZSTD_c_compressionLevel, level);
    ZSTD_CCtx_setParameter(zstd, ZSTD_c_checksumFlag, 1);
    size_t room = ZSTD_compressBound(content.len);
    size_t n = ZSTD_compress2(zstd, bytes_reserve(out, room), room, content.data, content.len);
    ASSERT(!ZSTD_isError(n));
    out->len += n;
    ZSTD_freeCCtx(zstd);
}

void archive_pack(struct slice content, struct bytes *out)
{
    pack(content, LEVEL, out);
}

void archive_pack_entries(struct slice records, uint64_t n_entries, struct bytes *out)
{
    pack(records, records.len / LARGE_ENTRY_BYTES >= n_entries ? LARGE_LEVEL : LEVEL, out);
}

size_t archive_frame_bytes(struct slice content)
{
    struct bytes frame = {0};
    archive_pack(content, &frame);
    size_t n = frame.len;
    bytes_deinit(&frame);
    return n;
}

bool archive_write_frame(FILE *file, struct slice content)
{
    struct bytes frame = {0};
    archive_pack(content, &frame);
    bool written = fwrite(frame.data, 1, frame.len, file) == frame.len && fflush(file) == 0;
    bytes_deinit(&frame);
    return written;
}

static enum err visit_records(struct slice rest, const struct wal_visitor *visit,
                              struct err_ctx *ec)
{
    enum err e = OK;
    while (e == OK && rest.len > 0 && visit->entry != NULL) {
        uint64_t head[N_FIELDS] = {0};
        memcpy(head, rest.data, rest.len < sizeof(head) ? rest.len : sizeof(head));
        uint64_t length = be64toh(head[LENGTH]);
        if (rest.len < sizeof(head) || length > rest.len - sizeof(head) ||
            be64toh(head[TYPE]) > ENTRY_TYPE_MAX) {
            return err_set(ec, ERR_CORRUPT, "not a log record");
        }
        struct wal_entry entry = {be64toh(head[INDEX]), be64toh(head[TERM]),
                                  (uint32_t)be64toh(head[TYPE]),
                                  buf_copy(slice_of(rest.data + sizeof(head), length))};
        e = visit->entry(visit->arg, &entry, 0);
        buf_unref(&entry.data);
        rest = slice_of(rest.data + sizeof(head) + length, rest.len - sizeof(head) - length);
    }
    return e;
}

/* Verify and unpack the frame that begins `rest`. The caller frees *records, after an error too. */
static enum err unpack_frame(struct slice rest, size_t *frame_bytes, uint8_t **records,
                             size_t *records_bytes, struct err_ctx *ec)
{
    *frame_bytes = ZSTD_findFrameCompressedSize(rest.data, rest.len);
    if (ZSTD_isError(*frame_bytes)) {
        return err_set(ec, ERR_CORRUPT, "%s", ZSTD_getErrorName(*frame_bytes));
    }
    unsigned long long room = ZSTD_getFrameContentSize(rest.data, *frame_bytes);
    if (room > ARCHIVE_FRAME_BYTES_MAX) {
        return err_set(ec, ERR_CORRUPT, "the frame is too large");
    }
    *records = xalloc(room + 1);
    *records_bytes = ZSTD_decompress(*records, room, rest.data, *frame_bytes);
    return ZSTD_isError(*records_bytes)
               ? err_set(ec, ERR_CORRUPT, "%s", ZSTD_getErrorName(*records_bytes))
               : OK;
}

/* Decides whether `rest`, which begins with a frame that failed to decompress, is the torn end that
 * a crash leaves, as opposed to damage. After a power failure, a file can be longer than what
 * reached the disk, with zeros for the remainder, so those are ignored. A damaged length also makes
 * a frame look cut short, but in that case the magic number of a later frame follows. */
static bool is_torn_end(struct slice rest)
{
    size_t written = rest.len;
    while (written > 0 && rest.data[written - 1] == 0) {
        written--;
    }
    if (written == 0) {
        return true;
    }
    written = rest.len - written >= LOST_ZEROS_MIN ? written : rest.len;
    const uint32_t magic = htole32(ZSTD_MAGICNUMBER);
    return ZSTD_getErrorCode(ZSTD_findFrameCompressedSize(rest.data, written)) ==
               ZSTD_error_srcSize_wrong &&
           memmem(rest.data + 1, written - 1, &magic, sizeof(magic)) == NULL;
}

/* Releases the pages of a mapped log before the offset `at`, which have been read, so that the
 * resident memory does not grow with the log's length. */
static void release(void *map, size_t *released, size_t at)
{
    size_t n = (at - *released) / ARCHIVE_PIECE_BYTES * ARCHIVE_PIECE_BYTES;
    if (map != NULL && n > 0) {
        (void)madvise((uint8_t *)map + *released, n, MADV_DONTNEED);
        *released += n;
    }
}

static enum err decode(struct slice log, void *map, const struct wal_visitor *visit,
                       archive_summary_visitor *visit_summary, size_t *torn_bytes,
                       struct err_ctx *ec)
{
    *torn_bytes = 0;
    for (size_t at = 0, n = 0, released = 0; at < log.len; at += n) {
        release(map, &released, at);
        struct slice rest = slice_of(log.data + at, log.len - at);
        struct frame_summary summary;
        if (visit_summary != NULL && frame_summary_decode(rest, &summary) &&
            summary.frame_bytes <= rest.len - FRAME_SUMMARY_BYTES) {
            visit_summary(visit->arg, &summary);
            n = FRAME_SUMMARY_BYTES + (visit->entry == NULL ? summary.frame_bytes : 0);
            continue;
        }
        struct err_ctx why = {{0}};
        uint8_t *records = NULL;
        size_t records_bytes = 0;
        bool sound = unpack_frame(rest, &n, &records, &records_bytes, &why) == OK;
        enum err e = sound ? visit_records(slice_of(records, records_bytes), visit, ec) : OK;
        free(records);
        if (!sound && is_torn_end(rest)) {
            *torn_bytes = rest.len;
            break;
        }
        e = sound ? e : err_set(ec, ERR_CORRUPT, "%s", why.text);
        if (e != OK) {
            return err_wrap(ec, e, "frame at byte %zu", at);
        }
    }
    return OK;
}

enum err archive_decode(struct slice log, const struct wal_visitor *visit, size_t *torn_bytes,
                        struct err_ctx *ec)
{
    return decode(log, NULL, visit, NULL, torn_bytes, ec);
}

enum err archive_read(const char *path, const struct wal_visitor *visit, size_t *torn_bytes,
                      struct err_ctx *ec)
{
    return archive_read_with_summaries(path, visit, NULL, torn_bytes, ec);
}

enum err archive_read_with_summaries(const char *path, const struct wal_visitor *visit,
                                     archive_summary_visitor *visit_summary, size_t *torn_bytes,
                                     struct err_ctx *ec)
{
    *torn_bytes = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return files_fail("open", path, ec);
    }
    size_t size = (size_t)lseek(fd, 0, SEEK_END);
    void *map = size == 0 ? NULL : mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    enum err e = map == MAP_FAILED ? files_fail("read", path, ec) : OK;
    (void)close(fd); /* only read */
    if (e == OK && map != NULL) {
        e = err_wrap(ec, decode(slice_of(map, size), map, visit, visit_summary, torn_bytes, ec),
                     "%s", path);
        (void)munmap(map, size);
    }
    return e;
}
