/* follow.h - when client-go sends a request again.
 *
 * What        It follows redirects, and it obeys Retry-After in an answer with 429 or 5xx.
 * Callers     calls to webhooks.
 * Thread      the server's loop, in a task.
 * Invariants  Unlike in client-go, a redirect never leads from https to http.
 */
#ifndef API_KUBE_WEBHOOK_FOLLOW_H
#define API_KUBE_WEBHOOK_FOLLOW_H

#include "api/fetch/fetch.h"

#define FOLLOW_RETRIES_MAX 10u /* after so many retries, the last answer is the result */

/* Makes one request and suspends until its answer has come, as fetch_wait does. */
typedef struct fetch_result (*follow_send)(void *arg, const struct fetch_request *request);

/* Sends the request through `send`, with redirects and retries, and returns the last answer.
 * request->timeout_ms and body_bytes_max limit all tries together, and must not be 0. A redirect to
 * another host or port gets neither the Authorization header nor the request's fixed address. */
struct fetch_result follow_call(struct task *task, struct arena *a,
                                const struct fetch_request *request, follow_send send, void *arg);

#endif
