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
#define KEPT_STEP_MS INT64_C(600000) /* of the clock; a restart loses up to one step */
#define KEPT_MAX 128u /* over: the namespace with the most folders loses its oldest */

struct kept_folder {
    const char *path, *namespace, *name;
    int64_t since_ms;
};

struct kept_list {
    struct kept_folder *items; /* the oldest first */
    size_t n;
    int64_t now_ms;
};

/* What else needs the disk. */
struct kept_rules {
    bool erases_all;
    struct thresholds eviction;
    int64_t image_gc_percent; /* of the disk in use */
    int64_t store_bytes;      /* of this host's server */
};

/* Pure. Whether kept folders have to give way. */
bool kept_disk_is_short(const struct kept_rules *rules, struct host_usage size,
                        struct host_usage available);
/* Pure. The folder to erase next, or NULL. */
const struct kept_folder *kept_choose(const struct kept_list *list, bool needs_room);
/* Pure. NULL when there is none. */
const struct kept_folder *kept_find(const struct kept_list *list, const char *name);

MUST_CHECK const char *kept_read(struct arena *a, const char *directory, struct kept_list *out);
/* Take a released volume's folder away. It is erased unless `keeps`, or if it cannot be kept. */
MUST_CHECK const char *kept_release(struct arena *a, const char *directory, const char *namespace,
                                    const char *name, bool keeps);
/* Put the folder back if it is kept for that namespace. It never replaces another one's content. */
MUST_CHECK const char *kept_put_back(struct arena *a, const char *directory, const char *namespace,
                                     const char *name);
/* Advance the clock, and erase what has to go. */
MUST_CHECK const char *kept_sweep(struct arena *a, const char *directory,
                                  const struct kept_rules *rules, int64_t elapsed_ms,
                                  size_t *n_left);

#endif
