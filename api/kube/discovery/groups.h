/* groups.h - the groups and versions that a server lists, in the order of their priorities.
 *
 * What        Joins the served resources with the APIServices. Every document that lists groups is
 *             made from this one list, so that all agree on the preferred version.
 * Callers     discovery.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_DISCOVERY_GROUPS_H
#define API_KUBE_DISCOVERY_GROUPS_H

#include "api/kube/discovery/document.h"

struct listed_version {
    const char *group, *version;
    int64_t group_priority; /* the highest that a version of the group asks for */
    int64_t version_priority;
    /* If an aggregated server serves this version, `remote` is its APIVersionDiscovery. Otherwise
     * this server does, and `resources` lists what it has. */
    const struct val *remote;
    const struct kube_resource *const *resources;
    size_t n_resources;
};

/* Returns an array of the *n served versions, which point into `served`. The versions of a group
 * are adjacent, the preferred one first. */
const struct listed_version *groups_list(struct arena *a, const struct served *served, size_t *n);

#endif
