/* stream.h - a large reply that is made and sent piece by piece.
 *
 * What        The handler appends to `pending`, and calls kube_stream_pass between its steps. A reply
 *             that stays small is sent whole, with its length.
 * Callers     /metrics, and documents for clients that take no gzip.
 * Thread      the request's task.
 * Invariants  About two pieces are in memory, however large the reply and however slow the client.
 */
#ifndef API_KUBE_REQUEST_STREAM_H
#define API_KUBE_REQUEST_STREAM_H

#include "api/kube/request/request.h"

#define STREAM_PIECE_BYTES ((size_t)256 << 10)

/* Set the first three members and zero the rest. The status is 200. */
struct kube_stream {
    struct kube_request *r;
    const char *content_type;
    bool may_compress;
    struct bytes pending;
    /* Private. */
    struct kube_gzip *gzip;
    bool has_begun, is_abandoned, is_woken;
};

/* Sends `pending` once it has STREAM_PIECE_BYTES. It may suspend. Returns false once the client has
 * gone or the deadline has passed: the caller may then skip to kube_stream_end. */
bool kube_stream_pass(struct kube_stream *stream);
/* Send the rest, or break the reply off, and free the stream's memory. */
void kube_stream_end(struct kube_stream *stream);

#endif
