/* failure.h - another server's failure, worded as upstream's client words it.
 *
 * What        Turns an answer with an unexpected status into a Status.
 * Callers     webhooks, api/kube/connect.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_WEBHOOK_FAILURE_H
#define API_KUBE_WEBHOOK_FAILURE_H

#include "api/kube/object/status.h"

#define KUBE_FAILURE_TEXT_BYTES 2048u /* a message quotes at most so much of an answer's body */

/* Whether upstream's clients take the status for success. */
bool kube_answer_succeeded(int status);
/* Returns the failure for an answer with `body` and an HTTP status that kube_answer_succeeded
 * refuses. */
struct kube_status *kube_answer_failure(struct arena *a, int status, struct slice body);

#endif
