/* objects.h - parses manifests into objects, and sorts those into the order in which they are
 * applied.
 *
 * What        An error affects only its own file or object. See cluster/README.md, "Manifests".
 * Callers     this folder, and the command `up`.
 * Thread      the arena's owner. It makes no system call.
 */
#ifndef CLUSTER_MANIFESTS_OBJECTS_H
#define CLUSTER_MANIFESTS_OBJECTS_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

struct manifests {
    struct arena *arena;
    struct val *objects;        /* a list; the key of each object is the path of its file */
    struct val *errors, *notes; /* lists of lines, which begin with a path */
    struct val *warnings;       /* likewise, about objects that have not failed */
    struct dict exports;        /* the manifest_identity of each object from `kubectl get` */
    size_t n_left_out;          /* objects that need not be applied; each has a note */
    bool may_lack_storage;      /* an error in the files may have dropped a volume or a claim */
};

struct manifests *manifests_create(struct arena *a);
/* Add the objects of one file of YAML or JSON. `text` is UTF-8. */
void manifests_add(struct manifests *m, const char *path, struct slice text);
/* Call it after the last file. It drops duplicates and what finished.h finds, removes the marks of
 * exports, and sorts the objects. */
void manifests_order(struct manifests *m);

/* A key that all versions of one object share, from a reference or from the object. */
struct slice manifest_key(struct arena *a, const char *version, const char *kind,
                          const char *namespace, const char *name);
struct slice manifest_identity(struct arena *a, const struct val *object);
/* The object's type; NULL unless its kind is built in. */
const struct kube_type *manifest_type(const struct val *object);
/* The volume that a PersistentVolumeClaim names. NULL if it names none, and for other kinds. */
const char *manifest_volume_name(const struct val *object);
/* Whether it is a Secret for the token of a ServiceAccount. */
bool manifest_is_token(const struct val *object);
/* A line for the user: "PATH: Kind namespace/name: TEXT". */
const char *manifest_line(struct arena *a, const struct val *object, const char *text);
/* What to do about a kind that comes with k3s, if the cluster lacks it. NULL for other kinds. */
const char *manifest_advice(const struct val *object);

#endif
