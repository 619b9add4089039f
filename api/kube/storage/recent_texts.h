/* recent_texts.h - large replies and frames that were sent a moment ago.
 *
 * What        When many clients read the same large object, each request makes the same bytes.
 *             They are found here by their content, so all connections refer to one buffer, and it
 *             is compressed once. Nothing has to be invalidated.
 * Callers     request/large_reply.c, read/watch.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_STORAGE_RECENT_TEXTS_H
#define API_KUBE_STORAGE_RECENT_TEXTS_H

#include "api/kube/storage/storage.h"
#include "base/buf.h"

#define RECENT_TEXT_BYTES_MIN ((size_t)64 << 10) /* a shorter text is copied, and not shared */

struct recent_texts; /* opaque */

/* The deflate blocks of a text, as in request/packed.h. */
struct compressed_text {
    struct buf *blocks; /* a reference; NULL if the text has not been compressed */
    uint32_t crc;
};

struct recent_texts *recent_texts_create(struct loop *loop);
void recent_texts_destroy(struct recent_texts **texts);

/* Returns a new reference to a buffer with these bytes. If the same large text was seen a moment
 * ago, its buffer is shared. */
struct buf *recent_text(struct kube_storage *storage, struct slice bytes);
typedef struct kube_status *text_compressor(const struct storage_call *call, struct slice text,
                                            struct compressed_text *out);
/* Sets *out to the compressed form of `text`, a buffer from recent_text. It waits if another task
 * is compressing the same text, and calls `compress` only if no task has succeeded. The caller owns
 * a reference in *out. */
struct kube_status *recent_text_compress(const struct storage_call *call, const struct buf *text,
                                         text_compressor *compress, struct compressed_text *out);

#endif
