/* packed.h - a snapshot between Pintle members: compressed, and able to resume.
 *
 * What        The headers that name a transfer and its offset, and the zstd frames of its body.
 *             The frames hold a bbolt file, or from extras level 4 on a stream of pairs (engine/pairs.h).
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
#define PACKED_STATUS_WHOLE 202u  /* answers a question: all pairs have come; ask again */
#define PACKED_STATUS_OFFSET 409u /* answers a question: the body is the offset to resume at */
#define PACKED_STATUS_LATER 503u  /* answers a question: ask again */

struct transfer {
    uint64_t id; /* 0: the snapshot is not packed */
    uint64_t bytes, offset;
    bool pairs; /* it is a stream of pairs, whose size is not known: `bytes` is UINT64_MAX */
    bool asks;  /* for the offset; there is no body */
};

/* Does not move: the headers point into it. */
struct transfer_text {
    char numbers[PACKED_HEADERS_MAX][PEER_ID_TEXT_BYTES];
};

/* Writes at most PACKED_HEADERS_MAX headers, and returns how many. */
size_t transfer_headers(const struct transfer *t, struct transfer_text *text,
                        struct peer_header *out);
/* ERR_INVALID: the headers are malformed. */
MUST_CHECK enum err transfer_of_request(const struct http_request *r, struct transfer *out);

/* Replaces the content of `out` by one frame. *packer is made at the first use. */
MUST_CHECK enum err packed_encode(ZSTD_CCtx **packer, struct slice plain, struct bytes *out,
                                  struct err_ctx *ec);
/* Gives `write` what the next bytes of the frames hold, in pieces of bounded size. *unpacker is made
 * at the first use. Errors: ERR_CORRUPT; what `write` returns. */
MUST_CHECK enum err packed_decode(ZSTD_DCtx **unpacker, struct slice frames,
                                  enum err (*write)(void *arg, struct slice plain), void *arg,
                                  struct err_ctx *ec);

#endif
