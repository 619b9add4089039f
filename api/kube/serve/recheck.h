/* recheck.h - long requests end with their right.
 *
 * What        Once a second, each open watch or stream with a changed dependency (request/deps.h)
 *             is authenticated and authorized again.
 *             See api/kube/README.md, "Long requests end with their permission".
 * Callers     chain.c.
 * Thread      the server's loop.
 * Invariants  Only a certain refusal ends a request. After a failure of the store or of a webhook
 *             it goes on, and is checked again. A check writes no audit event.
 */
#ifndef API_KUBE_SERVE_RECHECK_H
#define API_KUBE_SERVE_RECHECK_H

#include "api/kube/serve/serve.h"

#define RECHECK_EVERY_MS 1000u
#define RECHECKS_MAX 64u     /* at once, without webhooks; the others wait */
#define RECHECK_ASKS_MAX 20u /* that may call a webhook, at once and each second; the others wait */

struct rechecks; /* opaque */
struct recheck;  /* opaque; in the arena of its request */

/* `filters` is borrowed. Destroy it after the tasks have returned and the requests have ended. */
struct rechecks *rechecks_create(struct kube_server *server, const struct kube_filters *filters);
void rechecks_destroy(struct rechecks **rechecks);

/* Before authentication. It sets r->deps. The checks begin once r->revoke is set. */
struct recheck *recheck_begin(struct rechecks *rechecks, struct kube_request *r);
/* These three accept NULL. r->user has been authenticated, and not yet impersonated. */
void recheck_note_caller(struct recheck *recheck);
/* The request has passed authorization. One that a filter answers is only authenticated again. */
void recheck_note_authorized(struct recheck *recheck);
void recheck_end(struct recheck *recheck);

#endif
