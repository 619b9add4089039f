/* snapshot.h - a set of files that changes at once.
 *
 * What        The layout that programs in pods watch:
 *                 NAME -> ..data/NAME      ..data -> ..2026_12_22_21_09_53.XXXXXX/
 *             An update writes a new directory and renames a new link over ..data.
 * Callers     projection.c.
 * Thread      any; the call blocks.
 */
#ifndef NODE_KUBELET_VOLUME_SNAPSHOT_H
#define NODE_KUBELET_VOLUME_SNAPSHOT_H

#include "base/err.h"
#include "base/linked.h"

struct snapshot_file {
    struct snapshot_file *next;
    const char *path;
    struct slice data;
    int64_t mode;
    int64_t owner; /* the file's user ID; negative: the kubelet's own */
};

/* Replace the files in `directory` atomically. If several have the same path, the last counts.
 * `group` is fsGroup, or negative. Files that are already there are not written again. Returns
 * NULL, or the error. */
MUST_CHECK const char *volume_snapshot_write(struct arena *a, const char *directory,
                                             const struct snapshot_file *files, int64_t group,
                                             int64_t now_us);

#endif
