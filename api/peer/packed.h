/* packed.h - the compressed, resumable ("packed") form of a snapshot between Pintle members.
 *
 * What        Encodes and decodes the HTTP headers that name a transfer and its offset, and the
 *             zstd frames of its body. The frames hold a bbolt file, or from extras level 4 on a
 *             stream of pairs (engine/pairs.h).
 * Callers     api/peer/send_snapshot.c, spool.c.
 * Thread      one at a time for each packer or unpacker.
 * Format      docs/internals/peer-protocol.md
 */
#ifndef API_PEER_PACKED_H
#define API_PEER_PACKED_H

#include <zstd.h>

#include "api/http/server.h"
#include "base/buf.h"
#include "raft/peer/headers.h"

#define PACKED_HEADERS_MAX 3u
/* The receiver's three answers when the sender asks where to resume. This one says that all pairs
 * have arrived, and that the sender should ask again for the result. */
#define PACKED_STATUS_WHOLE 202u
#define PACKED_STATUS_OFFSET 409u /* the body is the offset to resume at */
#define PACKED_STATUS_LATER 503u  /* the receiver is still writing or checking; ask again */

struct transfer {
    uint64_t id; /* 0: the snapshot is not packed */
    uint64_t bytes, offset;
    bool pairs; /* it is a stream of pairs, whose size is not known: `bytes` is UINT64_MAX */
    bool asks;  /* the request only asks where to resume, and has no body */
};

/* The text of the headers' values. It must not be moved while the headers are in use, because they
 * point into it. */
struct transfer_text {
    char numbers[PACKED_HEADERS_MAX][PEER_ID_TEXT_BYTES];
};

/* Writes at most PACKED_HEADERS_MAX headers, and returns how many. */
size_t transfer_headers(const struct transfer *t, struct transfer_text *text,
                        struct peer_header *out);
/* Reads a transfer from the headers of a request. Returns ERR_INVALID if they are malformed. */
MUST_CHECK enum err transfer_of_request(const struct http_request *r, struct transfer *out);

/* On a fast link, compressing would take more time than it saves. A slow one can seem fast while the
 * data compresses well, so a link that has proved slow without compression counts as slow for good. */
enum packed_pace { PACKED_UNKNOWN_LINK, PACKED_FAST_LINK, PACKED_SLOW_LINK };

/* The sender has packed `plain_bytes` so far, and has spent `waited_ns` between the pieces. */
enum packed_pace packed_next_pace(enum packed_pace pace, uint64_t plain_bytes, uint64_t waited_ns);
/* Compresses `plain` into one frame, which replaces the contents of `out`. At the fastest
 * level the frame is hardly smaller than `plain`. *packer is created at the first call. */
MUST_CHECK enum err packed_encode(ZSTD_CCtx **packer, struct slice plain, bool is_fastest,
                                  struct bytes *out, struct err_ctx *ec);
/* Decompresses the next bytes of the body, which may end within a frame, and passes the result to
 * `write` in pieces of bounded size. *unpacker is created at the first call. Returns ERR_CORRUPT,
 * or an error of `write`. */
MUST_CHECK enum err packed_decode(ZSTD_DCtx **unpacker, struct slice frames,
                                  enum err (*write)(void *arg, struct slice plain), void *arg,
                                  struct err_ctx *ec);

#endif
