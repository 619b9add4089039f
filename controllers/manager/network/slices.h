/* slices.h - spread endpoints over EndpointSlices with few writes.
 *
 * What        A controller lists the endpoints that it wants in a plan, and then applies the plan.
 * Callers     endpoint_slice.c, endpoint_mirror.c.
 * Thread      the manager's.
 * Invariants  An endpoint stays in its slice while its family and ports are the same.
 */
#ifndef CONTROLLERS_MANAGER_NETWORK_SLICES_H
#define CONTROLLERS_MANAGER_NETWORK_SLICES_H

#include "controllers/manager/network/backends.h"

struct slice_plan {
    const struct val *owner;
    const char *manager;      /* for the managed-by label */
    struct val *model;        /* has the namespace, labels and annotations of each slice */
    bool owns_annotations;    /* false: an existing slice keeps its own annotations */
    const char *trigger_time; /* may be NULL */
    size_t endpoints_max;     /* the most endpoints in one slice */
    struct dict groups;       /* private; starts as an empty dict in the sync's arena */
};

struct slice_group; /* opaque: the endpoints of one family and one set of ports */

/* Ask that a slice with this family and these ports exists. The cost grows with the ports, so keep
 * the group for all its endpoints. */
struct slice_group *slices_group(struct slice_plan *plan, const char *family,
                                 const struct val *ports);
/* Ask for an endpoint, which may be changed until the plan is applied. */
void slices_want(struct slice_group *group, struct val *endpoint);
/* Create, update and delete the slices that `index` has under the sync's key. */
void slices_apply(struct sync *s, struct slice_plan *plan, const struct dict *index);
/* For `changed` functions: keep the index of a manager's slices, and queue their Service. */
void slices_note(struct sync *s, struct dict *index, const char *manager, const struct val *before,
                 const struct val *after);

#endif
