/* files.h - directory trees and mounts of the host.
 *
 * What        Blocking calls. A function that returns a text returns NULL on success.
 *             A path in or at a volume may hang for good, so it is used only through host_offload.
 * Callers     everything in node/kubelet.
 * Thread      the arena's owner.
 * Invariants  A walk follows no link, enters no other mount, and has no limit of depth. One that
 *             has missed a part of the tree fails.
 */
#ifndef NODE_KUBELET_HOST_FILES_H
#define NODE_KUBELET_HOST_FILES_H

#include <sys/types.h>

#include "api/kube/object/val.h"
#include "api/task/task.h"
#include "base/files.h"

/* The sorted names in a directory; an empty list, with errno set, when it cannot be opened. */
struct val *host_list(struct arena *a, const char *path);
/* Whether the path is a mount point. It does not enter the mount and so cannot hang, which lets the
 * event loop ask this about a volume. */
bool host_is_mount(const char *path);
/* The mounts of tmpfs and hugetlbfs, for host_open_own. */
const struct val *host_memory_mounts(struct arena *a);
/* Open a directory with O_PATH, if it is no mount point or is one of `memory_mounts`. Any other
 * mount may hang, so its file system gets no request, and the result is -1 with EXDEV. */
int host_open_own(struct arena *a, const char *path, const struct val *memory_mounts);
/* Whether the mount that holds a resolved path has an option, by the text of a mountinfo file. */
bool host_mount_has_option(struct arena *a, const char *mounts, const char *path,
                           const char *option);
bool host_has_selinux(void);
/* Undo all mounts at exactly this path. */
MUST_CHECK const char *host_unmount(struct arena *a, const char *path);

/* Remove a tree. It is no error if the tree is absent. A mount within the tree is an error, and its
 * content is kept. */
MUST_CHECK const char *host_remove_tree(struct arena *a, const char *path);
/* Without removing anything, return the error that host_remove_tree would give because of a mount
 * or an unreadable part. */
MUST_CHECK const char *host_check_removal(struct arena *a, const char *path);
struct host_usage {
    int64_t bytes, inodes;
};
struct disk_stats {
    bool has_size, has_used;
    bool is_partial;              /* a walk has failed, so `used` is only a lower bound */
    struct host_usage size, free; /* the size and free space of the whole file system */
    struct host_usage used;
};
/* Measure the bytes and inodes that a tree uses. After a failure, *out has what the walk could
 * reach. */
MUST_CHECK const char *host_tree_usage(struct arena *a, const char *path, struct host_usage *out);
/* Give a tree to a group, as fsGroup asks. After a failure the top directory lacks the setgid bit,
 * so that OnRootMismatch does not take the tree for done. *may_retry is always set: it is true
 * after any failure, unless the file system has refused every entry, so that a retry is of no use. */
MUST_CHECK const char *host_share_tree(struct arena *a, const char *path, gid_t group,
                                       bool read_only, bool *may_retry);

/* Run `work` on another thread, and suspend until it has returned. */
void host_offload(struct task *task, void (*work)(void *arg), void *arg);
/* host_aside runs such a function on another thread, as host_offload does. host_remove_tree_aside
 * does that with host_remove_tree. */
typedef const char *host_path_fn(struct arena *a, const char *path);
MUST_CHECK const char *host_aside(struct task *task, struct arena *a, host_path_fn *work,
                                  const char *path);
MUST_CHECK const char *host_remove_tree_aside(struct task *task, struct arena *a, const char *path);
/* Replace a file atomically and durably, with a mode that lets only root read it. Only one task at
 * a time may save a given path. */
MUST_CHECK const char *host_save(struct task *task, struct arena *a, const char *path,
                                 const char *text);
/* Run a program from PATH and suspend until it has ended. A failure's text has its output. */
MUST_CHECK const char *host_run(struct task *task, struct arena *a, const char *const *words);

#endif
