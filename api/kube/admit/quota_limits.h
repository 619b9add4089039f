/* quota_limits.h - `limitedResources`: what may be used only under a ResourceQuota.
 *
 * What        Pure functions over the settings of the plugin ResourceQuota.
 * Callers     resource_quota.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_ADMIT_QUOTA_LIMITS_H
#define API_KUBE_ADMIT_QUOTA_LIMITS_H

#include "api/kube/object/val.h"

/* The create or update whose usage is checked. */
struct quota_use {
    const char *group, *plural;
    const struct val *object;
    const struct val *old; /* NULL for a create */
    int64_t now_us;
};

/* The limited resources that a write uses although no quota covers them, as text for the refusal. A
 * member is NULL if nothing of its kind is uncovered. */
struct quota_gaps {
    const char *names;  /* uncovered resource names that matchContains limits */
    const char *scopes; /* uncovered scopes that matchScopes limits */
};

/* Validates `limited`, the setting limitedResources. Returns NULL, or what is wrong with it. */
const char *quota_limits_error(const struct val *limited);
/* Finds the limited resources and scopes that the write uses without a covering quota. `quotas` is
 * the list of the namespace's quotas, or NULL. An update that raises no usage has no gaps, so that
 * objects which are older than the setting can still be changed. */
struct quota_gaps quota_gaps_find(struct arena *a, const struct val *limited,
                                  const struct quota_use *use, const struct val *quotas);

#endif
