/* byte_sink.h - where a stream of bytes goes, so that filters can be chained.
 *
 * What        A function that takes the next bytes, all or none, and two sinks that end a chain.
 * Callers     api/s3, api/age and their users.
 * Thread      the writer's.
 */
#ifndef BASE_BYTE_SINK_H
#define BASE_BYTE_SINK_H

#include <stdio.h>

#include "base/err.h"
#include "base/slice.h"

struct byte_sink {
    enum err (*write)(void *arg, struct slice data, struct err_ctx *ec);
    void *arg;
};

MUST_CHECK static inline enum err byte_sink_write(struct byte_sink sink, struct slice data,
                                                  struct err_ctx *ec)
{
    return sink.write(sink.arg, data, ec);
}

/* Appends to `out`, without a limit. */
struct byte_sink byte_sink_to_bytes(struct bytes *out);
/* Writes to `file`, which the caller flushes and closes. */
struct byte_sink byte_sink_to_file(FILE *file);
/* Write the rest of `file` to `sink`. */
MUST_CHECK enum err byte_sink_copy(struct byte_sink sink, FILE *file, struct err_ctx *ec);

#endif
