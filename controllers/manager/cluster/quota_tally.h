/* quota_tally.h - running sums of what a namespace uses of one ResourceQuota.
 *
 * What        A tally counts the cached objects in slices, and follows their changes from its start.
 *             ResourceClaims are left out, because their usage depends on other objects.
 * Callers     resource_quota.c.
 * Thread      the manager's.
 * Invariants  The caller passes on each change in the namespace, and drops the tally when the
 *             quota's spec changes. A pod whose deletion becomes overdue stays in the sums.
 */
#ifndef CONTROLLERS_MANAGER_CLUSTER_QUOTA_TALLY_H
#define CONTROLLERS_MANAGER_CLUSTER_QUOTA_TALLY_H

#include "api/kube/object/quantity.h"
#include "controllers/frame/controller.h"

struct quota_tally; /* opaque */

/* Whether objects of the resource count against any limit of the quota. */
bool quota_limits(const struct val *quota, const struct kube_resource *resource);
/* What an object uses of the quota, or NULL. */
struct val *quota_usage_in(struct arena *a, int64_t now_us, const struct val *quota,
                           const struct kube_resource *resource, const struct val *object);

struct quota_tally *quota_tally_create(struct sync *s, const struct val *quota);
void quota_tally_free(void *tally);
/* Go on counting objects until the sync's time slice is over. Returns whether the sums are
 * complete. */
bool quota_tally_complete(struct sync *s, struct quota_tally *tally, const struct val *quota);
/* Update the sums after a change of an object. Call it from a `changed` function. */
void quota_tally_note(struct sync *s, struct quota_tally *tally, const struct val *quota,
                      const struct val *before, const struct val *after);
struct quantity quota_tally_sum(const struct quota_tally *tally, const char *name);
/* Whether the next count should use this tally again. A small one is not worth its memory, an old
 * one may have overdue pods, and sums of enormous amounts are not exact. */
bool quota_tally_is_worth_keeping(const struct quota_tally *tally, int64_t now_us);
/* The time at which the tally becomes too old to be used again. */
int64_t quota_tally_ends_us(const struct quota_tally *tally);

#endif
