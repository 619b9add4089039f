/* fields.h - field ownership and server-side apply.
 *
 * What        Keeps metadata.managedFields: which manager set which field. An update takes the
 *             fields that it changes. An apply owns the fields that it names, conflicts when it
 *             changes those of others, and removes those that it alone named before.
 * Callers     api/kube/write.
 * Thread      the arena's owner. Only a writer's `convert` may suspend.
 * Invariants  Merging follows struct kube_type alone, so it serves custom resources too.
 *             The members of maps may be sorted by key, also in a tree that is passed as const.
 * Source      kubernetes.io, "Server-Side Apply".
 */
#ifndef API_KUBE_FIELDS_FIELDS_H
#define API_KUBE_FIELDS_FIELDS_H

#include "api/kube/object/status.h"
#include "api/kube/schema/resource.h"

/* The most managedFields entries with the operation Update. Older ones are merged into the manager
 * "ancient-changes". */
#define FIELDS_UPDATERS_MAX 10u
/* The most managedFields entries of one object. A write that adds more gets 413. */
#define FIELDS_OWNERS_MAX 1000u

/* The author of one write. */
struct fields_writer {
    struct arena *arena;
    const struct kube_resource *resource;
    const char *subresource;      /* "" for the object itself */
    const char *api_version;      /* the version of the objects that are passed with this writer */
    const struct kube_type *type; /* the type of those objects */
    const char *manager;
    int64_t now_us;

    /* These optional callbacks serve managers that wrote in another API version. `type_of` returns
     * NULL for a version that the resource lacks. `convert` changes the object in place. */
    const struct kube_type *(*type_of)(void *arg, const char *api_version);
    struct kube_status *(*convert)(void *arg, struct val *object, const char *from, const char *to);
    void *arg;
};

/* Set the managedFields of `object`. Both trees are normalized; `old` is NULL for a create.
 * If `convert` fails, the object keeps the entries of `old`. Errors: 413. */
struct kube_status *fields_update(const struct fields_writer *writer, const struct val *old,
                                  struct val *object);

/* Does a server-side apply of `config` to `live`. `live` must include the fields that JSON always
 * prints, and cannot be used afterwards. The result *out has its managedFields and is not
 * normalized. Errors: 400; 409 for conflicts; 413; 500 when `config` does not fit the type. */
struct kube_status *fields_apply(const struct fields_writer *writer, struct val *live,
                                 const struct val *config, bool force, struct val **out);

/* Merge `config` into `live` for an admission policy, which may not replace atomic values.
 * Returns NULL, or the error. */
MUST_CHECK const char *fields_mutate(struct arena *a, const struct kube_type *type,
                                     struct val *live, const struct val *config);

/* If `object` differs from `old` only in the timestamps in managedFields, restores the old
 * timestamps, so that the write changes nothing. */
void fields_keep_times(struct arena *a, const struct kube_type *type, const struct val *old,
                       struct val *object);

/* `of` returns the path of the replicas field in an API version, or NULL if that version has no
 * scale subresource. */
struct fields_scale_paths {
    const char *(*of)(void *arg, const char *api_version);
    void *arg;
};

/* The first copies the managers of the object's replicas field into the managedFields of `scale`.
 * The second carries changes of those managers back to `object`. */
void fields_to_scale(struct arena *a, const struct val *object,
                     const struct fields_scale_paths *paths, struct val *scale);
void fields_from_scale(struct arena *a, const struct val *scale,
                       const struct fields_scale_paths *paths, struct val *object);

/* These describe an object for error messages. The first gives "apps/v1, Kind=Deployment", and the
 * second puts "namespace/name; " before that. */
const char *fields_kind_text(struct arena *a, const struct val *object);
const char *fields_object_text(struct arena *a, const struct val *object);

#endif
