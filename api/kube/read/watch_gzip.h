/* watch_gzip.h - the body of a watch as one gzip stream, for a client that lists by watching.
 *
 * What        Only the initial events are compressed. Later ones are wrapped in stored blocks, so
 *             all watches still share one buffer for an event, and none keeps a compressor.
 * Callers     watch.c, outbox.c.
 * Thread      the server's loop.
 * Format      RFC 1951 and RFC 1952.
 */
#ifndef API_KUBE_READ_WATCH_GZIP_H
#define API_KUBE_READ_WATCH_GZIP_H

#include "api/http/share.h"
#include "api/kube/storage/recent_texts.h"

/* The checksum and length of the stream so far. Zero-initialise it. The text must pass through the
 * functions in the order of the stream. */
struct watch_gzip {
    uint32_t crc;
    uint32_t len; /* the uncompressed length modulo 2^32, as gzip's trailer has it */
};

void watch_gzip_send_header(struct http_exchange *exchange);
/* A new buffer with the deflate blocks of `text`. */
struct buf *watch_gzip_compress(struct watch_gzip *gzip, struct slice text);
/* As watch_gzip_compress, for a shared buffer from recent_text, which is compressed once for all
 * watches. It may suspend. The caller owns a reference to the blocks, and adds them to the stream's
 * checksum with watch_gzip_count. */
struct compressed_text watch_gzip_compress_shared(const struct storage_call *call,
                                                  const struct buf *text);
void watch_gzip_count(struct watch_gzip *gzip, uint32_t crc, size_t len);
/* Sends frames uncompressed, in deflate's stored blocks. The client can decode all of them without
 * waiting for more. `scratch` is overwritten. */
void watch_gzip_send_stored(struct watch_gzip *gzip, struct http_exchange *exchange,
                            struct buf *const *frames, size_t n_frames, struct bytes *scratch);
void watch_gzip_send_trailer(const struct watch_gzip *gzip, struct http_exchange *exchange);

#endif
