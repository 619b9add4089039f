/* downward.h - the values of the downward API.
 *
 * What        Pure functions for fieldRef and resourceFieldRef.
 * Callers     volumes and environments.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_DOWNWARD_H
#define NODE_KUBELET_POD_DOWNWARD_H

#include "api/kube/object/val.h"

/* A fieldPath within metadata or spec; NULL for any other. */
const char *downward_field(struct arena *a, const struct val *pod, const char *path);
/* A ResourceFieldSelector. `container` is the name that holds when the selector has none.
 * NULL when there is no such container or resource. */
const char *downward_resource(struct arena *a, const struct val *pod, const char *container,
                              const struct val *selector, const struct val *allocatable);

#endif
