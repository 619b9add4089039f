/* webhook_review.h - one AdmissionReview, sent to a webhook and answered.
 *
 * What        Versions v1 and v1beta1; timeout, failure policy, warnings and audit annotations.
 * Callers     webhooks.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_ADMIT_WEBHOOK_REVIEW_H
#define API_KUBE_ADMIT_WEBHOOK_REVIEW_H

#include "api/kube/admit/subject.h"

/* The most audit annotations that are taken from one webhook's answer. The rest is dropped. */
#define WEBHOOK_ANNOTATIONS_MAX 256u

struct webhook_review {
    const struct val *hook; /* a MutatingWebhook or ValidatingWebhook */
    bool mutating;
    struct admit_subject subject; /* what is sent; only its object, old and request are used */

    /* webhook_review_run sets the following results. */
    struct kube_status *refusal; /* a denial, or a failure under the policy Fail */
    bool failed_open;            /* a failure under the policy Ignore */
    const struct val *patch;     /* a JSON patch with at least one operation, or NULL */
};

/* Call the webhook and fill in the results. `task` is the one that runs, and is suspended. */
void webhook_review_run(struct kube_admission *ad, struct task *task,
                        struct webhook_review *review);

/* The part of webhook_review_run that does no I/O: checks the webhook's `answer` to the request
 * `uid`, and sets `refusal` or `patch`. Returns NULL, or why the answer counts as a failed call. */
MUST_CHECK const char *webhook_review_read(struct arena *a, struct webhook_review *review,
                                           const char *version, const char *uid,
                                           struct val *answer);

#endif
