/* outage.c - see outage.h. */
#include "api/kube/storage/outage.h"

#include <stdlib.h>

#include "api/kube/storage/unreadable.h"
#include "base/mem.h"

void outage_deinit(struct outage *outage)
{
    free(outage->reason);
    *outage = (struct outage){0};
}

/* A cause blames a value or a parameter. Failures of the store and of webhooks have none. */
bool outage_may_pass(const struct kube_status *failure)
{
    if (failure->causes.first != NULL) {
        return str_eq(failure->causes.first->reason, UNREADABLE_AWAITS_KEY);
    }
    return failure->code == 429 || failure->code >= 500;
}

struct kube_status *outage_retry(struct arena *a, const char *reason)
{
    struct kube_status *status =
        kube_fail(a, 429, "TooManyRequests", "the watch cannot be served now: %s", reason);
    status->retry_after_s = OUTAGE_RETRY_S;
    return status;
}

struct kube_status *outage_start_over(struct arena *a, const char *reason)
{
    return kube_fail(a, 410, "Expired", "the watch cannot be resumed: %s", reason);
}

struct kube_status *outage_note(struct outage *outage, struct arena *a, uint64_t now_ms,
                                int64_t position, int64_t revision, const char *reason)
{
    bool goes_on = revision != OUTAGE_OF_STORE && position < outage->revision &&
                   outage_is_recent(outage, now_ms);
    if (!goes_on) {
        outage->revision = revision;
        outage->first_ms = now_ms;
    } else if (now_ms - outage->first_ms >= OUTAGE_PATIENCE_MS) {
        return outage_start_over(a, reason);
    }
    free(outage->reason);
    outage->reason = xstrdup(reason);
    outage->last_ms = now_ms;
    return outage_retry(a, reason);
}

struct kube_status *outage_refusal(const struct outage *outage, struct arena *a, uint64_t now_ms,
                                   int64_t position)
{
    bool is_fresh = outage->reason != NULL && (now_ms - outage->last_ms) / 1000 < OUTAGE_RETRY_S;
    bool is_ahead = outage->revision == OUTAGE_OF_STORE || position < outage->revision;
    return is_fresh && is_ahead ? outage_retry(a, outage->reason) : NULL;
}

bool outage_is_recent(const struct outage *outage, uint64_t now_ms)
{
    return outage->reason != NULL && now_ms - outage->last_ms < OUTAGE_REMEMBER_MS;
}
