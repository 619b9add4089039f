/* files.h - files, directory trees and mounts of the host.
 *
 * What        Blocking calls. A function that returns a text returns NULL on success.
 *             Run those that walk a tree of a pod's size through host_offload.
 * Callers     everything in controllers/kubelet.
 * Thread      the arena's owner.
 * Invariants  A walk follows no link and enters no other mount.
 */
#ifndef CONTROLLERS_KUBELET_HOST_FILES_H
#define CONTROLLERS_KUBELET_HOST_FILES_H

#include <sys/types.h>

#include "api/kube/object/val.h"
#include "api/task/task.h"

#define HOST_READ_BYTES_MAX ((size_t)16 << 20) /* of host_read; the rest is left out */

/* "VERB PATH: reason", from errno. */
const char *host_fault(struct arena *a, const char *verb, const char *path);
const char *host_join(struct arena *a, const char *directory, const char *name);
/* Whether a path is relative and has no "..". */
bool host_path_stays_below(const char *path);
/* `inner` relative to `outer`, by their names alone; NULL unless it is below it. */
const char *host_path_below(struct arena *a, const char *outer, const char *inner);
/* openat2(2) of a path that cannot lead out of `directory`. `resolve` adds restrictions. */
int host_open_below(int directory, const char *path, int flags, uint64_t resolve);
/* Accepts a negative descriptor, and keeps errno. */
void host_close(int fd);
/* A whole file with a final NUL, also from /proc and /sys; "" when it cannot be read. */
const char *host_read(struct arena *a, const char *path);
struct slice host_read_bytes(struct arena *a, const char *path);
/* The number behind `key` at the start of a line of `text`; 0 when there is none. */
int64_t host_number_in(const char *text, const char *key);
/* Create or overwrite a file in place. A new file gets exactly `mode`. */
MUST_CHECK const char *host_write(struct arena *a, const char *path, struct slice content,
                                  mode_t mode);
/* Create a directory and its parents. New ones get `mode`, less the umask. */
MUST_CHECK const char *host_make_dirs(struct arena *a, const char *path, mode_t mode);
/* The sorted names in a directory; an empty list, with errno set, when it cannot be opened. */
struct val *host_list(struct arena *a, const char *path);
bool host_is_mount(const char *path);
/* Whether the mount that holds a resolved path has an option, by the text of a mountinfo file. */
bool host_mount_has_option(struct arena *a, const char *mounts, const char *path,
                           const char *option);
bool host_has_selinux(void);
/* Undo all mounts at exactly this path. */
MUST_CHECK const char *host_unmount(struct arena *a, const char *path);

/* Remove a tree. An absent one is no failure. A mount within it is one, and keeps its content. */
MUST_CHECK const char *host_remove_tree(struct arena *a, const char *path);
struct host_usage {
    int64_t bytes, inodes;
};
struct disk_stats {
    bool has_size, has_used;
    struct host_usage size, free; /* of the whole file system */
    struct host_usage used;
};
struct host_usage host_tree_usage(const char *path);
/* Give a tree to a group, as fsGroup asks. */
MUST_CHECK const char *host_share_tree(struct arena *a, const char *path, gid_t group,
                                       bool read_only);

/* Run `work` on another thread, and suspend until it has returned. */
void host_offload(struct task *task, void (*work)(void *arg), void *arg);
/* The same for a function of a path, and for host_remove_tree. */
typedef const char *host_path_fn(struct arena *a, const char *path);
MUST_CHECK const char *host_aside(struct task *task, struct arena *a, host_path_fn *work,
                                  const char *path);
MUST_CHECK const char *host_remove_tree_aside(struct task *task, struct arena *a, const char *path);
/* Replace a file for root alone, durably and whole or not at all. One task at a time for a path. */
MUST_CHECK const char *host_save(struct task *task, struct arena *a, const char *path,
                                 const char *text);
/* Run a program from PATH and suspend until it has ended. A failure's text has its output. */
MUST_CHECK const char *host_run(struct task *task, struct arena *a, const char *const *words);

#endif
