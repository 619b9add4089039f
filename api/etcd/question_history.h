/* question_history.h - keeps members of different lineages from comparing or exchanging their data.
 *
 * What        A member that asks a peer for a hash, a digest or records names its lineage
 *             ("history") in a parameter of the content type. etcd ignores that
 *             parameter, whereas it would refuse another query or body. A peer of another lineage
 *             refuses the request, and so counts as one that does not answer.
 * Callers     api/etcd/corrupt.c and peer_http.c for HashKV; tools/pintle for digests and resyncs.
 * Thread      any.
 */
#ifndef API_ETCD_QUESTION_HISTORY_H
#define API_ETCD_QUESTION_HISTORY_H

#include "api/http/exchange.h"
#include "engine/engine.h"

#define QUESTION_HISTORY_REFUSAL "history mismatch" /* with status 412 */

struct question_type {
    char text[64];
};

/* The content type `type`, with the name of this member's lineage as a parameter if it has a
 * name. */
struct question_type question_type_of(const struct engine *e, const char *type);

/* Whether the request names another lineage than this member's. It is false if either has no
 * name. */
bool question_is_foreign(const struct engine *e, const struct http_request *r);

#endif
