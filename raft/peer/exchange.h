/* exchange.h - a short question between members, or its answer, as an extra frame of a stream.
 *
 * What        Each stands for an HTTP request or its response. Those of one turn share a write, and
 *             need no connection of their own.
 * Callers     api/peer.
 * Thread      any.
 * Format      docs/internals/peer-protocol.md, "Questions on the message stream"
 */
#ifndef RAFT_PEER_EXCHANGE_H
#define RAFT_PEER_EXCHANGE_H

#include "base/err.h"
#include "base/slice.h"

enum { PEER_EXTRA_QUESTION = 1, PEER_EXTRA_ANSWER = 2 }; /* kinds of extra frames */

#define PEER_TARGET_BYTES 160u /* of a path with its query and a NUL; more: ERR_INVALID */

struct peer_exchange {
    uint64_t id;                    /* the asker chooses it, and the answer repeats it */
    char target[PEER_TARGET_BYTES]; /* of a question */
    uint16_t status;                /* of an answer */
    struct slice body;              /* borrowed */
};

/* Appends the body of the frame. */
void peer_exchange_encode(const struct peer_exchange *x, struct bytes *out);
/* out->body points into `frame`. Unknown fields are skipped. Errors: ERR_INVALID. */
MUST_CHECK enum err peer_exchange_decode(struct slice frame, struct peer_exchange *out);

#endif
