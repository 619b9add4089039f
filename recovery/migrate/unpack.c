/* unpack.c - see unpack.h. */
#include "recovery/migrate/unpack.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#include <zstd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "engine/backend.h"
#include "recovery/migrate/layout.h"

#define PIECE_BYTES ((size_t)128 << 10)

struct unpacking {
    ZSTD_DCtx *zstd;
    FILE *to;
    const char *to_path;
    uint64_t written;
    size_t frame_rest; /* 0 between frames */
    uint8_t packed[PIECE_BYTES], plain[PIECE_BYTES];
};

static enum err unpack_piece(struct unpacking *u, size_t n, struct err_ctx *ec)
{
    bool holds_more = false; /* a full output buffer may have left bytes inside the decoder */
    for (ZSTD_inBuffer in = {u->packed, n, 0}; in.pos < in.size || holds_more;) {
        ZSTD_outBuffer out = {u->plain, sizeof(u->plain), 0};
        u->frame_rest = ZSTD_decompressStream(u->zstd, &out, &in);
        if (ZSTD_isError(u->frame_rest)) {
            return err_set(ec, ERR_CORRUPT, "%s", ZSTD_getErrorName(u->frame_rest));
        }
        holds_more = out.pos == out.size && u->frame_rest != 0;
        if (fwrite(u->plain, 1, out.pos, u->to) != out.pos || fflush(u->to) != 0) {
            return files_fail("write to", "$TMPDIR", ec);
        }
        bool head_is_new = u->written < PIECE_BYTES && u->written + out.pos >= PIECE_BYTES;
        u->written += out.pos;
        if (head_is_new && files_kind(u->to_path) == FILE_OTHER) {
            return err_set(ec, ERR_INVALID, "it holds no snapshot; unpack it first (zstd -d)");
        }
        if (u->written > BACKEND_MAP_BYTES_DEFAULT) {
            return err_set(ec, ERR_LIMIT, "it holds more than the largest store");
        }
    }
    return OK;
}

static enum err unpack(FILE *from, FILE *to, const char *to_path, struct err_ctx *ec)
{
    struct unpacking *u = xcalloc(1, sizeof(*u));
    u->zstd = ZSTD_createDCtx();
    ASSERT(u->zstd != NULL);
    u->to = to;
    u->to_path = to_path;
    enum err e = OK;
    for (size_t n; e == OK && (n = fread(u->packed, 1, sizeof(u->packed), from)) > 0;) {
        e = unpack_piece(u, n, ec);
    }
    if (e == OK && ferror(from)) {
        e = err_set(ec, ERR_CORRUPT, "it cannot be read: %s", strerror(errno));
    } else if (e == OK && u->frame_rest != 0) {
        e = err_set(ec, ERR_CORRUPT, "it is truncated");
    }
    ZSTD_freeDCtx(u->zstd);
    free(u);
    return e;
}

enum err unpack_store(const char *path, FILE **out, struct file_path *out_path, struct err_ctx *ec)
{
    const char *temporary = getenv("TMPDIR");
    *out_path = files_join(temporary != NULL ? temporary : P_tmpdir, "pintle-XXXXXX");
    int fd = mkstemp(out_path->text);
    if (fd < 0) {
        return files_fail("set TMPDIR for the unpacked snapshot: create", out_path->text, ec);
    }
    files_remove(out_path->text);
    (void)snprintf(out_path->text, sizeof(out_path->text), "/proc/self/fd/%d", fd);
    *out = fdopen(fd, "w");
    ASSERT(*out != NULL);
    FILE *from = fopen(path, "re");
    if (from == NULL) {
        return files_fail("open", path, ec);
    }
    enum err e = unpack(from, *out, out_path->text, ec);
    (void)fclose(from); /* only read */
    return err_wrap(ec, e, "%s is compressed with zstd and cannot be used", path);
}
