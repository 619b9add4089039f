/* question_history.h - questions about a member's data are answered only within one history.
 *
 * What        The asker names its history in a parameter of the content type. etcd and earlier
 *             releases ignore it, while they refuse another query or body. A member of another
 *             history refuses the question, and so counts as one that does not answer.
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

/* The content `type` with this member's history, if that has a name. */
struct question_type question_type_of(const struct engine *e, const char *type);

/* Whether both members' histories have names, and these differ. */
bool question_is_foreign(const struct engine *e, const struct http_request *r);

#endif
