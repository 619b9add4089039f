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
#include "base/dict.h"

#define ANNOTATION_EXTENDED_CLAIM "resource.kubernetes.io/extended-resource-claim"

/* Do objects of this resource count against the quota name? */
bool quota_counts(const char *group, const char *plural, const char *name);
/* What one object uses, as a new resource list by quota names. A pod that has ended, or whose
 * deletion is overdue at `now_us`, uses only count/pods. */
struct val *quota_usage(struct arena *a, const char *group, const char *plural,
                        const struct val *object, int64_t now_us);
/* If the DeviceClass provides an extended resource, records that in `provided`, which then borrows
 * strings from the class. */
void quota_add_class(struct dict *provided, const struct val *class);
/* What a ResourceClaim uses beyond quota_usage: the extended resources that its classes provide.
 * The requests of `payer`, a pod or NULL, are counted already. */
struct val *quota_extended_usage(struct arena *a, const struct val *claim,
                                 const struct dict *provided, const struct val *payer,
                                 int64_t now_us);
/* The name of the pod for whose extended resources the claim says it was made, or NULL. */
const char *quota_claim_pod(const struct val *claim);
/* Whether the pod's own requests may cover the claim's extended resources in a quota: `pod` is the
 * claim's controller, and its status names no other such claim. `pod` may be NULL. */
bool quota_pod_may_pay(const struct val *pod, const struct val *claim);
/* A pod's requests cover the extended resources of only one claim. While its status names none,
 * this tells whether `other` takes precedence over `claim`. */
bool quota_pod_prefers(const struct val *pod, const struct val *other, const struct val *claim);
/* Is the object within one scope? `expression` has its operator and values; NULL means Exists. */
bool quota_scope_matches(const char *group, const char *plural, const struct val *object,
                         const char *scope, const struct val *expression);
/* Is the object within every scope of the ResourceQuota? True for a quota without scopes. */
bool quota_in_scope(const struct val *quota, const char *group, const char *plural,
                    const struct val *object);
/* The StorageClass of a claim, also by the old annotation; NULL when it names none, not even "". */
const char *quota_claim_class(const struct val *claim);

#endif
