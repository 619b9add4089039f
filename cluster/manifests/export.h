/* export.h - remove the marks that a cluster has left on the output of `kubectl get`.
 *
 * What        In another cluster, a stale UID gets an object deleted, a finalizer keeps it from
 *             ever being deleted, and generated credentials are invalid. Controllers add again what
 *             they need.
 * Callers     objects.c.
 * Thread      the arena's owner. It makes no system call.
 */
#ifndef CLUSTER_MANIFESTS_EXPORT_H
#define CLUSTER_MANIFESTS_EXPORT_H

#include "api/kube/object/val.h"

/* People trim exports by hand, so any one of three fields counts as a sign of an export. */
bool export_has_marks(const struct val *object);
/* Returns NULL, or a note for the user. A claim keeps its volumeName, and also the annotation that
 * says that a controller chose that volume. send.c reads that annotation, and then removes it. */
const char *export_remove_marks(struct arena *a, struct val *object);

#endif
