/* byte_sink.c - sinks for memory and files. */
#include "base/byte_sink.h"

#include <errno.h>

#define COPY_BYTES 32768u

static enum err append(void *out, struct slice data, struct err_ctx *ec)
{
    (void)ec;
    bytes_add(out, data.data, data.len);
    return OK;
}

static enum err write_file(void *file, struct slice data, struct err_ctx *ec)
{
    if (data.len > 0 && fwrite(data.data, 1, data.len, file) != data.len) {
        return err_set(ec, err_from_errno(errno), "write: %s", strerror(errno));
    }
    return OK;
}

struct byte_sink byte_sink_to_bytes(struct bytes *out)
{
    return (struct byte_sink){append, out};
}

struct byte_sink byte_sink_to_file(FILE *file)
{
    return (struct byte_sink){write_file, file};
}

enum err byte_sink_copy(struct byte_sink sink, FILE *file, struct err_ctx *ec)
{
    uint8_t piece[COPY_BYTES];
    enum err e = OK;
    while (e == OK && !feof(file)) {
        size_t len = fread(piece, 1, sizeof piece, file);
        if (ferror(file)) {
            return err_set(ec, ERR_IO, "read: %s", strerror(errno));
        }
        e = byte_sink_write(sink, slice_of(piece, len), ec);
    }
    return e;
}
