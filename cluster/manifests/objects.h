/* objects.h - from the texts of manifests to objects, in the order in which they are applied.
 *
 * What        A fault costs only its own file or object. See docs/decisions/0140-from-k3s.md.
 * Callers     folder.c, apply.c and the command `up`.
 * Thread      the arena's owner. It makes no system call.
 */
#ifndef CLUSTER_MANIFESTS_OBJECTS_H
#define CLUSTER_MANIFESTS_OBJECTS_H

#include "api/kube/object/val.h"

struct manifests {
    struct arena *arena;
    struct val *objects;        /* a list; the key of each object is the path of its file */
    struct val *faults, *notes; /* lists of lines, which begin with a path */
    bool may_lack_storage;      /* a fault in the files may have cost a volume or a claim */
};

struct manifests *manifests_create(struct arena *a);
/* Add the objects of one file of YAML or JSON. `text` is UTF-8. */
void manifests_add(struct manifests *m, const char *path, struct slice text);
/* After the last file: sort the objects, and drop those that occur again. */
void manifests_order(struct manifests *m);

/* "PATH: Kind namespace/name: TEXT" */
const char *manifest_line(struct arena *a, const struct val *object, const char *text);
/* What to do about a kind that comes with k3s, if the cluster lacks it. NULL for other kinds. */
const char *manifest_advice(const struct val *object);

#endif
