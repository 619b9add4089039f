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
/* The most calls to one webhook at once. Further ones wait, for at most the timeout of one try. */
#define KUBE_HOOK_CALLS_MAX 256u
/* An answer may have this size plus twice that of the request. A larger one makes the call fail. */
#define KUBE_HOOK_ANSWER_BYTES ((size_t)1 << 20)
#define KUBE_HOOK_CACHED_BYTES ((size_t)64 << 10) /* a longer answer is not cached */
/* The kubeconfig and its files are read again after this time. If they have become unusable, the
 * old settings stay. */
#define KUBE_HOOK_RELOAD_MS 60000u

struct kube_hook;

/* kube_hook_open copies this struct. Only `kubeconfig` is required. */
struct kube_hook_config {
    const char *kubeconfig; /* the path of the kubeconfig file */
    uint64_t timeout_ms;    /* the time limit of one try; 0: KUBE_HOOK_TIMEOUT_MS */
    /* The pause before the second try. Each further pause is 1.5 times as long. 0 stands for
     * KUBE_HOOK_BACKOFF_MS. */
    uint64_t backoff_ms;
    /* If set, every failure is retried. Otherwise only a reset connection, 429, and 5xx other than
     * 503 are. */
    bool retries_all;

    /* Only kube_hook_review uses the following fields. Their pointers are not copied, so they must
     * point to constants. */
    const struct kube_type *status_type; /* the type of the answer's status; NULL: not checked */
    /* The name of the boolean in the answer's status, such as "allowed", that chooses between
     * yes_ttl_ms and no_ttl_ms. */
    const char *verdict;
    /* If the answer's status has a field of this name, it is not cached. It may be NULL. */
    const char *trouble;
    /* The most requests that wait for this webhook at once. Further ones fail. 0 sets no limit. */
    size_t askers_max;
    uint64_t yes_ttl_ms, no_ttl_ms; /* how long a yes and a no are cached; 0: not at all */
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
/* Sends `review`, an object with kind, apiVersion and spec. The result has the answer's `status`,
 * in the request's arena. Equal reviews share one call, and later ones are answered from the
 * cache. */
MUST_CHECK struct verdict kube_hook_review(struct kube_hook *hook, struct kube_request *r,
                                           const struct val *review);

/* The part of kube_hook_review that reads the answer `text`. It does not suspend. */
MUST_CHECK const char *kube_hook_read_status(struct arena *a, const struct kube_type *type,
                                             const struct val *review, struct slice text,
                                             struct val **status);

#endif
