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
    bool owns_annotations;    /* else those of an existing slice stay */
    const char *trigger_time; /* may be NULL */
    size_t endpoints_max;     /* in one slice */
    struct dict groups;       /* private; starts as an empty dict in the sync's arena */
};

/* Ask for an endpoint, which may be changed until the plan is applied. With NULL, ask only that
 * a slice with this family and these ports exists. */
void slices_want(struct slice_plan *plan, const char *family, const struct val *ports,
                 struct val *endpoint);
/* Create, update and delete the slices that `index` has under the sync's key. */
void slices_apply(struct sync *s, struct slice_plan *plan, const struct dict *index);
/* For `changed` functions: keep the index of a manager's slices, and queue their Service. */
void slices_note(struct sync *s, struct dict *index, const char *manager, const struct val *before,
                 const struct val *after);

#endif
