/* quota.h - what an object counts against a ResourceQuota.
 *
 * What        Pure functions. A quota name is a key of spec.hard, as "requests.cpu" or
 *             "count/deployments.apps". Resources are given by group and plural.
 * Callers     the ResourceQuota admission plugin and the quota controller.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_QUOTA_H
#define API_KUBE_OBJECT_QUOTA_H

#include "api/kube/object/val.h"

/* Do objects of this resource count against the quota name? */
bool quota_counts(const char *group, const char *plural, const char *name);
/* What one object uses, as a new resource list by quota names. A pod that has ended, or whose
 * deletion is overdue at `now_us`, uses only count/pods. */
struct val *quota_usage(struct arena *a, const char *group, const char *plural,
                        const struct val *object, int64_t now_us);
/* Is the object within every scope of the ResourceQuota? True for a quota without scopes. */
bool quota_in_scope(const struct val *quota, const char *group, const char *plural,
                    const struct val *object);
/* The StorageClass of a claim, also by the old annotation; NULL when it names none, not even "". */
const char *quota_claim_class(const struct val *claim);

#endif
