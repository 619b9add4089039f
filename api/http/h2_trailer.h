/* h2_trailer.h - one short trailer field, written right behind a stream's last DATA frame.
 *
 * What        Nearly every gRPC reply ends with "grpc-status: 0". Queueing that frame in nghttp2
 *             costs a twelfth of a small call. So nghttp2 is told that DATA ends the stream, and
 *             the end is moved to a HEADERS frame in the output.
 * Callers     h2.c.
 * Thread      the connection's loop.
 * Invariants  The field is a literal (RFC 7541 6.2.2), so the HPACK tables do not change.
 */
#ifndef API_HTTP_H2_TRAILER_H
#define API_HTTP_H2_TRAILER_H

#include <nghttp2/nghttp2.h>

#include "base/slice.h"

#define H2_FRAME_HEAD_BYTES 9u /* RFC 9113 4.1 */
#define H2_TRAILER_BYTES_MAX 32u

struct h2_trailer {
    /* The peer has set the size of its HPACK table. The next header block may have to confirm
     * that (RFC 7541 4.2), so nghttp2 makes all of them. */
    bool off;
    uint8_t len; /* 0: none waits */
    uint8_t block[H2_TRAILER_BYTES_MAX];
};

void h2_trailer_see_settings(struct h2_trailer *t, const nghttp2_settings *settings);
/* Keep the fields for the next h2_trailer_write. false: they are nghttp2's job. */
bool h2_trailer_take(struct h2_trailer *t, const nghttp2_nv *fields, size_t n);
/* `out` ends with a DATA frame of `data_bytes` of payload. Does nothing if no trailer waits. */
void h2_trailer_write(struct h2_trailer *t, struct bytes *out, size_t data_bytes);

#endif
