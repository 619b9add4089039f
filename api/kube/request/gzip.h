/* gzip.h - a reply's body, compressed piece by piece.
 *
 * What        Whether a reply is compressed, as upstream decides it, and its bytes.
 * Callers     reply.c, lists.
 * Thread      its owner's.
 */
#ifndef API_KUBE_REQUEST_GZIP_H
#define API_KUBE_REQUEST_GZIP_H

#include "api/kube/request/request.h"

#define REPLY_GZIP_BYTES_MIN ((size_t)128 << 10) /* shorter bodies are not compressed */

struct kube_gzip; /* opaque */

/* Returns a compressor and adds the reply's headers for gzip. Returns NULL if a body of
 * `body_bytes` is to be sent uncompressed. */
struct kube_gzip *kube_gzip_create(struct kube_request *r, size_t body_bytes);
void kube_gzip_destroy(struct kube_gzip **gzip);
/* The bytes to send for `piece`, valid until the next call. A NULL `gzip` returns `piece`. */
struct slice kube_gzip_add(struct kube_gzip *gzip, struct slice piece, bool last);
/* For a caller that compresses the reply itself: the first tells whether it should, and the second
 * adds the headers for gzip. */
bool kube_gzip_applies(const struct kube_request *r, size_t body_bytes);
void kube_gzip_add_headers(struct kube_request *r);

#endif
