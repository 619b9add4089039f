/* deflater.h - one gzip stream, made as fast as a library can.
 *
 * What        Compression with ISA-L, which takes a fraction of zlib's time.
 * Callers     packed.c, gzip.c, large_reply.c.
 * Thread      its owner's.
 */
#ifndef API_KUBE_REQUEST_DEFLATER_H
#define API_KUBE_REQUEST_DEFLATER_H

#include "base/slice.h"

struct deflater; /* opaque */

struct deflater *deflater_create(void);
void deflater_destroy(struct deflater **deflater);
/* Compresses `piece`, of less than 4 GiB, and appends the output that is ready so far. No piece may
 * follow the `last` one. */
void deflater_add(struct deflater *deflater, struct slice piece, bool last, struct bytes *out);
/* Appends all pending output. It then ends with a whole deflate block, at a byte boundary. */
void deflater_flush(struct deflater *deflater, struct bytes *out);
/* Append `text` as deflate blocks that stand alone and end at a byte. None is marked as the last. */
void deflater_add_blocks(struct slice text, struct bytes *out);

#endif
