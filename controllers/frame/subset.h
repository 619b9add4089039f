/* subset.h - the few objects of a resource that a controller needs whole.
 *
 * What        A subset is a table with a watch of its own, which the server filters. The other
 *             Secrets or ConfigMaps of a cluster then reach the controllers only as metadata.
 *             In the cache that such a controller sees, the subset stands for the whole resource.
 * Callers     manager.c; controllers only declare the rules.
 * Thread      the manager's.
 * Invariants  A controller never gets a trimmed object of a resource that it watches.
 *             One with subsets reads resources by name only, and has no `changed_anywhere`.
 */
#ifndef CONTROLLERS_FRAME_SUBSET_H
#define CONTROLLERS_FRAME_SUBSET_H

#include "controllers/frame/controller.h"

/* For controller.subsets, which ends with an empty row. The controller also watches `resource`. */
struct subset_rule {
    const struct kube_resource *resource;
    const char *field_selector; /* selects the objects; it may use only immutable fields */
};

struct manager;
struct worker;

/* Set worker->cache, and add the tables that the controller's subsets need. */
void subsets_add(struct worker *worker);
/* Free the subsets. Call it before the manager's cache is freed. */
void subsets_deinit(struct manager *m);
/* Paths for val_keep: what the controllers read of objects that none of them watches. */
const char *const *subset_metadata_paths(void);

#endif
