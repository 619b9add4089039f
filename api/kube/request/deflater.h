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
/* Append what `piece`, of less than 4 GiB, yields so far. Nothing may follow the `last` one. */
void deflater_add(struct deflater *deflater, struct slice piece, bool last, struct bytes *out);
/* Append all that is pending. The output then ends with a whole block, on a byte. */
void deflater_flush(struct deflater *deflater, struct bytes *out);
/* Append `text` as deflate blocks that stand alone and end at a byte. None is marked as the last. */
void deflater_add_blocks(struct slice text, struct bytes *out);

#endif
