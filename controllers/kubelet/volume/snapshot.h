/* snapshot.h - a set of files that changes at once.
 *
 * What        The layout that programs in pods watch:
 *                 NAME -> ..data/NAME      ..data -> ..2026_12_22_21_09_53.XXXXXX/
 *             An update writes a new directory and renames a new link over ..data.
 * Callers     projection.c.
 * Thread      any; the call blocks.
 */
#ifndef CONTROLLERS_KUBELET_VOLUME_SNAPSHOT_H
#define CONTROLLERS_KUBELET_VOLUME_SNAPSHOT_H

#include "api/kube/object/val.h"

/* Each of the list `files` has "path", "data", "mode" and perhaps "owner". Of equal paths the last
 * counts. `group` is fsGroup, or negative. Files that are already there are not written again.
 * Returns NULL, or the fault. */
const char *volume_snapshot_write(struct arena *a, const char *directory, const struct val *files,
                                  int64_t group, int64_t now_us);

#endif
