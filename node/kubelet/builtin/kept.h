/* kept.h - the folders of deleted volumes, until they are erased.
 *
 * What        DIRECTORY/NAME ◄──► DIRECTORY/.deleted/TIME_NAMESPACE_NAME ──► *_erasing ──► nothing
 *             TIME is by a clock in that folder, which advances only while the node runs.
 *             See recovery/README.md, "What Kubernetes keeps for an undo".
 * Callers     this folder, and the command `node` at a reset.
 * Thread      any but the loop's, since the calls block. A sweep may run beside the other calls.
 * Invariants  Each move is one rename, so under its first two names a folder is whole.
 * Errors      A function that returns a text returns NULL, or the error.
 */
#ifndef NODE_KUBELET_BUILTIN_KEPT_H
#define NODE_KUBELET_BUILTIN_KEPT_H

#include "node/kubelet/host/files.h"
#include "node/kubelet/housekeeping/thresholds.h"

#define KEPT_FOLDER ".deleted"
#define KEPT_MS INT64_C(86400000)
/* The clock of the kept folders advances in steps of this size. A restart loses up to one step. */
#define KEPT_STEP_MS INT64_C(600000)
/* With more kept folders than this, the namespace that has the most loses its oldest. */
#define KEPT_MAX 128u

struct kept_folder {
    const char *path, *namespace, *name;
    int64_t since_ms;
};

struct kept_list {
    struct kept_folder *items; /* the oldest first */
    size_t n;
    int64_t now_ms;
};

/* The other needs for disk space, which decide when kept folders are erased early. */
struct kept_rules {
    bool erases_all;
    struct thresholds eviction;
    int64_t image_gc_percent; /* the disk usage at which images are collected */
    int64_t store_bytes;      /* the size of the store's database on this host */
};

/* Whether the disk is so full that kept folders have to be erased early. It makes no system
 * call. */
bool kept_disk_is_short(const struct kept_rules *rules, struct host_usage size,
                        struct host_usage available);
/* Returns the folder to erase next, or NULL. It makes no system call. */
const struct kept_folder *kept_choose(const struct kept_list *list, bool needs_room);
/* Returns the kept folder of the volume `name`, or NULL. It makes no system call. */
const struct kept_folder *kept_find(const struct kept_list *list, const char *name);

MUST_CHECK const char *kept_read(struct arena *a, const char *directory, struct kept_list *out);
/* Take away the folder of a released volume. With `keeps` it is moved among the kept folders.
 * Otherwise, or if it cannot be kept, it is erased. */
MUST_CHECK const char *kept_release(struct arena *a, const char *directory, const char *namespace,
                                    const char *name, bool keeps);
/* Move the kept folder of the volume `name` back to its place, if it was kept for `namespace`. It
 * never replaces a folder that has content. */
MUST_CHECK const char *kept_put_back(struct arena *a, const char *directory, const char *namespace,
                                     const char *name);
/* Advance the clock, and erase what has to go. */
MUST_CHECK const char *kept_sweep(struct arena *a, const char *directory,
                                  const struct kept_rules *rules, int64_t elapsed_ms,
                                  size_t *n_left);

#endif
