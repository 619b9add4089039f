/* finished.h - find the objects of an export that must not be applied.
 *
 * What        An applied object has no status, owner or deletionTimestamp. So work that had ended
 *             would run again, and discarded data could be bound to a claim. See
 *             cluster/README.md, "Exports".
 * Callers     objects.c.
 * Thread      the arena's owner. It makes no system call.
 */
#ifndef CLUSTER_MANIFESTS_FINISHED_H
#define CLUSTER_MANIFESTS_FINISHED_H

#include "cluster/manifests/objects.h"

/* Returns the set of the manifest_identity of each such object, and names each in m->notes. Volumes
 * that compete for one claim are in the set too, and are errors. Call it while m->objects still
 * have their marks. */
struct dict finished_find(struct manifests *m);

#endif
