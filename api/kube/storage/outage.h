/* outage.h - what watches are told while the store, a conversion webhook or a KMS plugin fails.
 *
 * What        Many clients exit at an error event other than 410. So an error that may pass ends a
 *             watch without one, and the client resumes.
 *             See api/kube/README.md, "Watches during an outage".
 * Callers     the feed, which keeps a struct outage for its resource; read/watch.c.
 * Thread      the owner's. It reads no clock.
 */
#ifndef API_KUBE_STORAGE_OUTAGE_H
#define API_KUBE_STORAGE_OUTAGE_H

#include "api/kube/object/status.h"

/* After an error, new watches that would meet it again are refused for so many seconds. */
#define OUTAGE_RETRY_S 1
/* If the same change cannot be read for longer than this, its watches end with 410. */
#define OUTAGE_PATIENCE_MS 30000u
/* An outage is remembered for this long, which is longer than clients pause between attempts. */
#define OUTAGE_REMEMBER_MS 120000u
/* This stands in place of a change's revision when the store itself fails, so that no change can be
 * read. */
#define OUTAGE_OF_STORE 0

/* Zero-initialise. */
struct outage {
    char *reason;     /* the owned message of the last error; NULL if there was none */
    int64_t revision; /* the revision of the change that could not be read */
    uint64_t first_ms, last_ms;
};

void outage_deinit(struct outage *outage);

/* Whether the same read may succeed later without a change to the request or to stored values. */
bool outage_may_pass(const struct kube_status *failure);
/* Returns a 429, which makes clients repeat their watch. */
struct kube_status *outage_retry(struct arena *a, const char *reason);
/* 410, for a client that cannot resume and has to list again. */
struct kube_status *outage_start_over(struct arena *a, const char *reason);

/* Records that a reader at `position` cannot get the change at `revision`. Returns the reader's
 * failure: outage_retry at first, and outage_start_over once the change is given up. */
struct kube_status *outage_note(struct outage *outage, struct arena *a, uint64_t now_ms,
                                int64_t position, int64_t revision, const char *reason);
/* 429 if a new reader at `position` would meet an error that was seen a moment ago; else NULL. */
struct kube_status *outage_refusal(const struct outage *outage, struct arena *a, uint64_t now_ms,
                                   int64_t position);
/* Whether the outage is so recent that the clients whose watches it has ended may still come
 * back. */
bool outage_is_recent(const struct outage *outage, uint64_t now_ms);

#endif
