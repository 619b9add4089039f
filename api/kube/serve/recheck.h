/* recheck.h - ends watches and streams whose client has lost its permission.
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
/* The most checks without webhooks that run at once. The others wait. */
#define RECHECKS_MAX 64u
/* The most checks that may call a webhook, both at once and in each second. The others wait. */
#define RECHECK_ASKS_MAX 20u

struct rechecks; /* opaque */
struct recheck;  /* opaque; in the arena of its request */

/* `filters` is borrowed. Destroy it after the tasks have returned and the requests have ended. */
struct rechecks *rechecks_create(struct kube_server *server, const struct kube_filters *filters);
void rechecks_destroy(struct rechecks **rechecks);

/* Call it before the request is authenticated. It sets r->deps. The repeated checks begin once the
 * handler has set r->revoke. */
struct recheck *recheck_begin(struct rechecks *rechecks, struct kube_request *r);
/* Records who the caller is. Call it when r->user is authenticated, before any impersonation. This
 * function and the next two accept NULL. */
void recheck_note_caller(struct recheck *recheck);
/* Records that the request has passed authorization. Without this call, as when a filter has
 * answered the request, later checks repeat only the authentication. */
void recheck_note_authorized(struct recheck *recheck);
void recheck_end(struct recheck *recheck);

#endif
