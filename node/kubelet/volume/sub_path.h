/* sub_path.h - a part of a volume, pinned for a container.
 *
 * What        Another container may replace any name in a volume by a link at any time. So the
 *             kernel resolves the path within the volume, and the open result is bound to a place
 *             that no container can reach.
 * Callers     volumes.c.
 * Thread      any; the calls block.
 */
#ifndef NODE_KUBELET_VOLUME_SUB_PATH_H
#define NODE_KUBELET_VOLUME_SUB_PATH_H

#include "base/arena.h"
#include "base/err.h"

struct sub_path {
    struct arena *arena;
    const char *volume, *path, *target;
    const char *error; /* the result; NULL on success */
};

/* Open `path` within the volume, and return an O_PATH descriptor, or -1 with errno set. Missing
 * directories are made with the volume's mode. */
int sub_path_open(struct arena *a, const char *volume, const char *path);
/* Bind-mount `path` of the volume at `target`. `job` is a struct sub_path, so that host_offload can
 * run this. */
void sub_path_bind(void *job);
/* `job` is a struct sub_path. Make `path` in the volume, as a file or a directory like `target`. */
void sub_path_make_mount_point(void *job);
/* Unbind and remove all targets, which are DIRECTORY/VOLUME/CONTAINER/INDEX. */
MUST_CHECK const char *sub_paths_release(struct arena *a, const char *directory);

#endif
