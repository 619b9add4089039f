/* hook.h - a webhook that a kubeconfig file names.
 *
 * What        POSTs with the file's credentials and with retries, and a cache of verdicts.
 *             The file, its certificates and its token file are read again from time to time.
 * Callers     token, authorization and audit webhooks; admission plugins with a backend.
 * Thread      the server's loop, in a task.
 * Invariants  A request's own deadline never ends a call. Otherwise a client could choose a short
 *             one to make a webhook fail, and so get past one whose failures are ignored.
 */
#ifndef API_KUBE_WEBHOOK_HOOK_H
#define API_KUBE_WEBHOOK_HOOK_H

#include "api/kube/request/request.h"
#include "api/kube/schema/schema.h"
#include "api/kube/webhook/verdicts.h"

#define KUBE_HOOK_TRIES 5u
#define KUBE_HOOK_TIMEOUT_MS 30000u
#define KUBE_HOOK_BACKOFF_MS 500u
#define KUBE_HOOK_CALLS_MAX 256u                  /* at once; others queue for up to a timeout */
#define KUBE_HOOK_ANSWER_BYTES ((size_t)1 << 20)  /* beyond twice the request; over: a failure */
#define KUBE_HOOK_CACHED_BYTES ((size_t)64 << 10) /* a longer answer is not cached */
#define KUBE_HOOK_RELOAD_MS 60000u /* files that are unusable by then change nothing */

struct kube_hook;

/* Copied. Only `kubeconfig` is required. */
struct kube_hook_config {
    const char *kubeconfig; /* a path */
    uint64_t timeout_ms;    /* of one try; 0: KUBE_HOOK_TIMEOUT_MS */
    uint64_t backoff_ms; /* before the second try, then half as much more each time; 0: default */
    bool retries_all;    /* otherwise only after a reset connection, 429, and 5xx but 503 */

    /* For kube_hook_review. The pointers are constants. */
    const struct kube_type *status_type; /* NULL: the status is not checked */
    const char *verdict;                 /* the status' boolean that chooses a time below */
    const char *trouble;                 /* a status with this field is not cached; may be NULL */
    size_t askers_max;              /* requests that wait at once; over: a failure; 0: no limit */
    uint64_t yes_ttl_ms, no_ttl_ms; /* in the cache; 0: not cached */
};

/* Errors name the file. Close it only when no call is running. */
MUST_CHECK enum err kube_hook_open(struct kube_server *server,
                                   const struct kube_hook_config *config, struct kube_hook **out,
                                   struct err_ctx *ec);
void kube_hook_close(struct kube_hook **hook);
/* How long a verdict of yes stays in the cache. */
uint64_t kube_hook_ttl_ms(const struct kube_hook *hook);

/* These two suspend the task. They return NULL, or the failure, which they also log. */

/* POST a JSON text. No try begins after `deadline_ms` on the loop's clock. `answer` may be NULL. */
MUST_CHECK struct verdict kube_hook_post(struct kube_hook *hook, struct task *task, struct arena *a,
                                         struct slice body, uint64_t deadline_ms,
                                         struct slice *answer);
/* Send an object with kind, apiVersion and spec. The status is the answer's, in the request's arena.
 * Equal reviews share one call, and then the cache. */
MUST_CHECK struct verdict kube_hook_review(struct kube_hook *hook, struct kube_request *r,
                                           const struct val *review);

/* The part of kube_hook_review that reads the answer `text`. It does not suspend. */
MUST_CHECK const char *kube_hook_read_status(struct arena *a, const struct kube_type *type,
                                             const struct val *review, struct slice text,
                                             struct val **status);

#endif
