/* log_frame.c - see log_frame.h. */
#include "recovery/backup/log_frame.h"

#include <endian.h>
#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>
#include <zstd.h>

#include "base/assert.h"
#include "base/files.h"
#include "base/hash.h"
#include "recovery/backup/label.h"

#define MAGIC (ZSTD_MAGIC_SKIPPABLE_START + 0xEu)
#define FIELD_BYTES sizeof(uint64_t)
#define POINT_BYTES (4 * FIELD_BYTES)
#define HEAD_BYTES_MAX (FRAME_SUMMARY_BYTES + 2 * FIELD_BYTES + LOG_FRAME_POINTS_MAX * POINT_BYTES)
#define HEAD_BYTES_USUAL 768u /* holds a summary and the times of two busy seconds */

void log_frame_pack_times(const struct time_point *points, size_t n, struct bytes *out)
{
    ASSERT(n <= LOG_FRAME_POINTS_MAX);
    size_t at = out->len;
    const uint64_t head = htole64((uint64_t)(n * POINT_BYTES + FIELD_BYTES) << 32 | MAGIC);
    bytes_add(out, &head, sizeof(head));
    for (const struct time_point *p = points; p < points + n; p++) {
        const uint64_t fields[] = {htobe64(p->index), htobe64((uint64_t)p->revision),
                                   htobe64(p->applied_ms), htobe64(p->confirmed_ms)};
        bytes_add(out, fields, sizeof(fields));
    }
    const uint64_t sum = htobe64(crc32c(0, out->data + at, out->len - at));
    bytes_add(out, &sum, sizeof(sum));
}

static uint64_t field_at(const uint8_t *at)
{
    uint64_t field = 0;
    memcpy(&field, at, sizeof(field));
    return field;
}

bool log_frame_parse(struct slice bytes, struct log_frame *out)
{
    *out = (struct log_frame){0};
    struct frame_summary summary;
    if (frame_summary_decode(bytes, &summary)) {
        *out = (struct log_frame){summary, .bytes = FRAME_SUMMARY_BYTES + summary.frame_bytes};
        bytes = slice_of(bytes.data + FRAME_SUMMARY_BYTES, bytes.len - FRAME_SUMMARY_BYTES);
    }
    if (bytes.len < FIELD_BYTES) {
        return false;
    }
    uint64_t head = le64toh(field_at(bytes.data));
    if ((uint32_t)head != MAGIC) {
        return out->bytes > 0 && (uint32_t)head == ZSTD_MAGICNUMBER;
    }
    size_t length = head >> 32; /* of the points and the checksum */
    if (length % POINT_BYTES != FIELD_BYTES || length > bytes.len - FIELD_BYTES ||
        be64toh(field_at(bytes.data + length)) != crc32c(0, bytes.data, length)) {
        return false;
    }
    out->has_times = true;
    out->points = slice_of(bytes.data + FIELD_BYTES, length - FIELD_BYTES);
    out->bytes = out->bytes > 0 ? out->bytes : FIELD_BYTES + length;
    return true;
}

bool log_frame_take_point(struct slice *points, struct time_point *out)
{
    if (points->len == 0) {
        return false;
    }
    uint64_t fields[POINT_BYTES / FIELD_BYTES];
    memcpy(fields, points->data, POINT_BYTES);
    *out = (struct time_point){be64toh(fields[0]), (int64_t)be64toh(fields[1]), be64toh(fields[2]),
                               be64toh(fields[3])};
    *points = slice_of(points->data + POINT_BYTES, points->len - POINT_BYTES);
    return true;
}

struct log_walk log_walk_open(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    off_t size = fd < 0 ? 0 : lseek(fd, 0, SEEK_END);
    /* Read-ahead would fetch the entries that the walk skips. It is only a hint. */
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
    return (struct log_walk){fd, BACKUP_LABEL_BYTES, (uint64_t)MAX(size, 0),
                             .verify_from = UINT64_MAX};
}

/* Up to `n` bytes of the next frame; none after an error. */
static struct slice read_next(struct log_walk *w, size_t n)
{
    n = MIN(n, w->size - w->at);
    uint8_t *room = bytes_reserve(&w->buffer, n);
    ssize_t n_read = pread(w->fd, room, n, (off_t)w->at);
    return slice_of(room, (size_t)MAX(n_read, 0));
}

bool log_walk_next(struct log_walk *w, struct log_frame *out)
{
    if (w->at >= w->size || !(log_frame_parse(read_next(w, HEAD_BYTES_USUAL), out) ||
                              log_frame_parse(read_next(w, HEAD_BYTES_MAX), out))) {
        return false;
    }
    if (out->bytes > w->size - w->at) {
        return false;
    }
    if (out->summary.last != 0 && w->at + out->bytes > w->verify_from) {
        struct slice whole = read_next(w, out->bytes);
        if (!log_frame_parse(whole, out) ||
            !frame_summary_take(&whole, &(struct frame_summary){0}, &(struct slice){0})) {
            return false;
        }
    }
    w->at += out->bytes;
    return true;
}

void log_walk_close(struct log_walk *w)
{
    file_close(w->fd);
    bytes_deinit(&w->buffer);
    *w = (struct log_walk){.fd = -1};
}
