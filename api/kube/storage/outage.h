/* outage.h - what watches are told while the store, a conversion webhook or a KMS plugin fails.
 *
 * What        Many clients exit at an error event other than 410. So an error that may pass ends a
 *             watch without one, and the client resumes.
 *             See api/kube/README.md, "Watches during an outage".
 * Callers     the feed, which has one for its resource; read/watch.c.
 * Thread      the owner's. It reads no clock.
 */
#ifndef API_KUBE_STORAGE_OUTAGE_H
#define API_KUBE_STORAGE_OUTAGE_H

#include "api/kube/object/status.h"

#define OUTAGE_RETRY_S 1 /* after an error, watches that would meet it are refused so long */
#define OUTAGE_PATIENCE_MS 30000u  /* a change that fails for longer is given up, with 410 */
#define OUTAGE_REMEMBER_MS 120000u /* longer than clients pause between attempts */
#define OUTAGE_OF_STORE 0          /* in place of a revision: no change can be read */

/* Zero-initialise. */
struct outage {
    char *reason;     /* owned; NULL: there has been none */
    int64_t revision; /* of the change that failed */
    uint64_t first_ms, last_ms;
};

void outage_deinit(struct outage *outage);

/* Whether the same read may succeed later without a change to the request or to stored values. */
bool outage_may_pass(const struct kube_status *failure);
/* 429, at which clients repeat a watch. */
struct kube_status *outage_retry(struct arena *a, const char *reason);
/* 410, for a client that cannot resume and has to list again. */
struct kube_status *outage_start_over(struct arena *a, const char *reason);

/* A reader at `position` cannot get the change at `revision`. Returns one of the two above. */
struct kube_status *outage_note(struct outage *outage, struct arena *a, uint64_t now_ms,
                                int64_t position, int64_t revision, const char *reason);
/* 429 if a new reader at `position` would meet an error that was seen a moment ago; else NULL. */
struct kube_status *outage_refusal(const struct outage *outage, struct arena *a, uint64_t now_ms,
                                   int64_t position);
/* Whether readers that it has ended may still come back. */
bool outage_is_recent(const struct outage *outage, uint64_t now_ms);

#endif
