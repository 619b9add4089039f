/* packed.c - see packed.h. The file is read, not mapped: another process may shorten it. */
#include "recovery/backup/packed.h"

#include <inttypes.h>
#include <stdlib.h>
#include <zstd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/vfs.h"
#include "recovery/backup/archive.h"

#define FRAME_BYTES_MAX ZSTD_COMPRESSBOUND(ARCHIVE_PIECE_BYTES)

struct frame {
    uint64_t file_at, content_at;
    size_t file_bytes, content_bytes;
};

struct packed {
    struct vfs_file *file; /* owned */
    struct packed_pace pace;
    struct frame *frames; /* owned; in the file's order */
    size_t n_frames;
    struct frame loaded; /* whose content is below */
    uint8_t content[ARCHIVE_PIECE_BYTES], input[FRAME_BYTES_MAX];
};

/* frame->file_bytes is an upper bound before, and both of its sizes are exact afterwards. */
static enum err load(struct packed *p, struct frame frame, struct err_ctx *ec)
{
    if (p->pace.go_on != NULL && !p->pace.go_on(p->pace.arg)) {
        return ERR_STOPPED;
    }
    size_t n = 0;
    p->loaded = (struct frame){0};
    enum err e = p->file->ops->pread(p->file, p->input, frame.file_bytes, frame.file_at, &n, ec);
    if (e != OK) {
        return e;
    }
    frame.file_bytes = ZSTD_findFrameCompressedSize(p->input, n);
    frame.content_bytes =
        ZSTD_isError(frame.file_bytes)
            ? frame.file_bytes
            : ZSTD_decompress(p->content, sizeof(p->content), p->input, frame.file_bytes);
    if (ZSTD_isError(frame.content_bytes)) {
        return err_set(ec, ERR_CORRUPT, "frame at byte %" PRIu64 ": %s", frame.file_at,
                       ZSTD_getErrorName(frame.content_bytes));
    }
    p->loaded = frame;
    return OK;
}

static int locate(const void *offset, const void *element)
{
    uint64_t at = *(const uint64_t *)offset;
    const struct frame *frame = element;
    return at < frame->content_at ? -1 : at - frame->content_at >= frame->content_bytes;
}

static enum err read_at(void *arg, uint64_t offset, uint8_t *dst, size_t n, struct err_ctx *ec)
{
    struct packed *p = arg;
    for (size_t done = 0; done < n;) {
        uint64_t at = offset + done;
        if (locate(&at, &p->loaded) != 0) {
            const struct frame *frame =
                bsearch(&at, p->frames, p->n_frames, sizeof(*frame), locate);
            ASSERT(frame != NULL);
            enum err e = load(p, *frame, ec);
            if (e != OK || locate(&at, &p->loaded) != 0) {
                return e != OK ? e : err_set(ec, ERR_CORRUPT, "the file has changed");
            }
        }
        size_t skipped = (size_t)(at - p->loaded.content_at);
        size_t left = p->loaded.content_bytes - skipped;
        size_t now = left < n - done ? left : n - done;
        memcpy(dst + done, p->content + skipped, now);
        done += now;
    }
    return OK;
}

enum err packed_open(const char *path, struct packed_pace pace, struct packed **out,
                     struct bolt_source *source, struct err_ctx *ec)
{
    struct packed *p = *out = xcalloc(1, sizeof(*p));
    p->pace = pace;
    uint64_t size = 0;
    enum err e = vfs_real()->ops->open(vfs_real(), path, VFS_READ, &p->file, ec);
    e = e == OK ? p->file->ops->size(p->file, &size, ec) : e;
    struct frame next = {.file_bytes = FRAME_BYTES_MAX};
    while (e == OK && next.file_at < size && (e = load(p, next, ec)) == OK) {
        p->frames = xrealloc(p->frames, (p->n_frames + 1) * sizeof(*p->frames));
        p->frames[p->n_frames++] = p->loaded;
        next.file_at += p->loaded.file_bytes;
        next.content_at += p->loaded.content_bytes;
    }
    *source = (struct bolt_source){read_at, p, next.content_at};
    return e;
}

void packed_close(struct packed **packed)
{
    struct packed *p = *packed;
    if (p != NULL && p->file != NULL) {
        p->file->ops->close(p->file);
    }
    free(p == NULL ? NULL : p->frames);
    free(p);
    *packed = NULL;
}
