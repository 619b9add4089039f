/* view.h - a decoded copy of one resource in memory that follows the store.
 *
 * What        Normalized, read-only trees with metadata.resourceVersion, by namespace and name.
 * Callers     authentication, authorization, admission and periodic tasks.
 * Thread      the server's loop. Only view_await suspends.
 * Invariants  A write through this server is in the view before the write returns. Writes of other
 *             servers arrive with the store's watch.
 *             A tree is valid until its object changes, which can happen at any suspension.
 *             `changed` sees every tree come and go, so an index may point into the trees.
 */
#ifndef API_KUBE_STORAGE_VIEW_H
#define API_KUBE_STORAGE_VIEW_H

#include <pthread.h>

#include "api/kube/storage/storage.h"

struct kube_view; /* opaque */

struct view_config {
    const struct kube_resource *resource;
    /* Optional: decode only these paths, as "spec.nodeName", and the name, namespace, uid and
     * resourceVersion. Paths do not lead into lists. Ends with NULL; borrowed until view_close. */
    const char *const *paths;
    /* Optional: leave out, without decoding them, objects whose compact JSON lacks this text. */
    const char *containing;
    /* Optional: what to keep of `object`, which it may change; NULL leaves the object out. */
    struct val *(*project)(void *arg, struct arena *scratch, struct val *object);
    /* Optional: called after each change, and for each object of the first load. `before` or
     * `after` is NULL for an object that comes or goes. `before` is freed afterwards.
     * It must not suspend, nor open or close a view. */
    void (*changed)(void *arg, const struct val *before, const struct val *after);
    void *arg;
    pthread_rwlock_t *lock; /* optional: held for writing during each change; see shared_view.h */
    /* Set this if the caller keeps trees from view_get or view_next until `changed` is called for
     * them. Otherwise the strict build, which looks for stale pointers, frees such trees when the
     * task next suspends. */
    bool keeps_trees;
};

/* Opens a view, which loads its objects in the background. metadata.managedFields is never kept. */
struct kube_view *view_open(struct kube_storage *storage, const struct view_config *config);
/* Closes the view without calling `changed` for its objects. No task may be in view_await. */
void view_close(struct kube_view **view);

bool view_ready(const struct kube_view *view);
/* Returns the revision up to which the view has every change, when called outside its callbacks.
 * Returns 0 before the first load. */
int64_t view_position(const struct kube_view *view);
/* Wait for the first load, and for the writes of the server's other loops (written.h). Call it before
 * each use that has to see those. False when the store does not answer in time. */
bool view_await(struct kube_view *view, struct task *task);
/* Waits for the view to reach `revision`. Returns false if it does not in time, or if it was loaded
 * at a later revision, and so has not seen that change itself. */
bool view_await_revision(struct kube_view *view, struct task *task, int64_t revision);
/* Whether every open view has finished its first load. */
bool view_all_ready(const struct kube_storage *storage);

/* A view leaves out objects that are stored in an unknown API version. If there are any, this
 * returns a 500 that names one. Otherwise it returns NULL. */
struct kube_status *view_require_all(const struct kube_view *view, struct arena *a);
/* As view_require_all, but only for the object `name` of a cluster-wide resource. */
struct kube_status *view_require(const struct kube_view *view, struct arena *a, const char *name);

/* NULL when absent. The namespace of a cluster-wide object is "". */
const struct val *view_get(const struct kube_view *view, const char *namespace, const char *name);
/* In these, the namespace "" stands for all objects. The order is unspecified. */
size_t view_count(const struct kube_view *view, const char *namespace);
/* The next object, or NULL at the end. A cursor starts at 0. */
const struct val *view_next(const struct kube_view *view, const char *namespace, size_t *cursor);

/* Visit each object. The body must not suspend. `break` and `continue` work. */
#define VIEW_EACH(object, view, namespace)                                                         \
    for (size_t object##_cursor = 0, object##_once = 1; object##_once; object##_once = 0)          \
        for (const struct val *object = view_next(view, namespace, &object##_cursor);              \
             (object) != NULL; (object) = view_next(view, namespace, &object##_cursor))

#endif
