/* runtime_remove.c - kills the processes of Pintle's own containerd, and removes its files.
 *
 * Another containerd may run on the host, and must not be touched. So a process counts as ours only
 * if it is a daemon with our configuration, a shim with our socket, or a descendant of such a shim.
 * That covers all processes of a container, because a shim adopts its containers' orphans. Nothing is
 * removed from /run/containerd, which all containerds share.
 */
#include <errno.h>
#include <limits.h>
#include <mntent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/files.h"
#include "cluster/runtime/act/runtime_repair.h"
#include "cluster/runtime/act/runtime_service.h"
#include "node/kubelet/host/files.h"

#define END_MS 30000u
#define LOOK_MS 20u
/* How many ancestors are searched for a shim. Deeper processes die with their container's first
 * process. */
#define GENERATIONS_MAX 64u

static bool has_flag(const char *const *words, const char *flag, const char *value)
{
    STRINGS_EACH (word, words) {
        if (str_eq(*word, flag) && str_eq(str_or(word[1], ""), value)) {
            return true;
        }
    }
    return false;
}

/* Whether the process runs `program` with this flag. A Pintle inside a container has the same
 * command lines, so the process must also see the same RUNTIME_STATE folder as this one. */
static bool runs_as(struct arena *a, pid_t pid, const char *program, const char *flag,
                    const char *value)
{
    const char *const *words = runtime_words_of(a, pid);
    return has_flag(words, flag, value) && str_starts(basename(words[0]), program) &&
           files_same(str_printf(a, "/proc/%d/root" RUNTIME_STATE, pid), RUNTIME_STATE);
}

static bool is_daemon(struct arena *a, pid_t pid)
{
    return runs_as(a, pid, "containerd", "--config", RUNTIME_CONFIG);
}

static bool is_shim(struct arena *a, pid_t pid)
{
    return runs_as(a, pid, "containerd-shim", "-address", RUNTIME_SOCKET);
}

static bool is_below_shim(struct arena *a, pid_t pid)
{
    for (unsigned i = 0; pid > 1 && i < GENERATIONS_MAX; i++) {
        pid = (pid_t)file_number_in(file_read_kernel(a, str_printf(a, "/proc/%d/status", pid)),
                                    "PPid:");
        if (is_shim(a, pid)) {
            return true;
        }
    }
    return false;
}

/* Sends a signal to each process for which `is_meant` holds, and returns their number. The signal 0
 * only counts them. A zombie has no command line, and is skipped. */
static size_t signal_all(int number, bool (*is_meant)(struct arena *a, pid_t pid))
{
    struct arena *a = xarena_create(0);
    size_t n = 0;
    STRINGS_EACH (name, file_list(a, "/proc", NULL)) {
        int64_t pid = 0;
        if (str_to_int(*name, &pid) && pid != getpid() &&
            runtime_words_of(a, (pid_t)pid)[0] != NULL && is_meant(a, (pid_t)pid)) {
            (void)kill((pid_t)pid, number); /* it may have just ended */
            n++;
        }
    }
    arena_destroy(&a);
    return n;
}

bool runtime_is_idle(void)
{
    return signal_all(0, is_daemon) == 0 && signal_all(0, is_shim) == 0;
}

const char *runtime_end_processes(struct task *task)
{
    const bool never = false;
    uint64_t end_ms = loop_now_ms(task_loop(task)) + END_MS;
    while (signal_all(SIGKILL, is_daemon) > 0 || signal_all(SIGKILL, is_below_shim) > 0 ||
           signal_all(SIGKILL, is_shim) > 0) {
        if (loop_now_ms(task_loop(task)) > end_ms) {
            return "processes of Pintle's containerd do not end";
        }
        task_await_for(task, &never, LOOK_MS);
    }
    return NULL;
}

/* Unmounts everything at or below `path`, the latest mount first, and then removes the tree. The
 * removal fails if a mount remains. */
static const char *remove_tree(struct arena *a, const char *path)
{
    struct val *points = val_new_list(a);
    FILE *table = setmntent("/proc/self/mounts", "re");
    for (const struct mntent *entry; table != NULL && (entry = getmntent(table)) != NULL;) {
        if (str_eq(entry->mnt_dir, path) || path_relative(a, path, entry->mnt_dir) != NULL) {
            val_insert(points, NULL, val_new_str(a, entry->mnt_dir));
        }
    }
    if (table != NULL) {
        (void)endmntent(table);
    }
    VAL_EACH (point, points) {
        (void)umount2(point->string, MNT_DETACH | UMOUNT_NOFOLLOW);
    }
    return host_remove_tree(a, path);
}

/* Removes the entries of a folder whose names begin with one of `starts`, in that order, and then
 * the folder if it can. An operator may have made it a mount point or a link, which then stays, as
 * does other data on that disk. */
static const char *remove_folder(struct arena *a, const char *path, const char *const *starts)
{
    char folder[PATH_MAX];
    if (realpath(path, folder) == NULL) {
        return errno == ENOENT ? NULL : file_error(a, "find", path);
    }
    const char *error = NULL;
    STRINGS_EACH (start, starts) {
        STRINGS_EACH (name, file_list(a, folder, &error)) {
            if (error == NULL && str_starts(*name, *start)) {
                error = remove_tree(a, path_join(a, folder, *name));
            }
        }
    }
    (void)rmdir(path);
    return error;
}

/* RUNTIME_CLAIM is removed last. Until then the host still owns the runtime, so a repeated command
 * finishes an interrupted removal. */
const char *runtime_erase(struct arena *a)
{
    const char *error = remove_folder(a, RUNTIME_STATE, STRINGS(""));
    return error != NULL ? error
                         : remove_folder(a, RUNTIME_ROOT,
                                         STRINGS("io.containerd.", "tmpmounts", RUNTIME_PROBE,
                                                 RUNTIME_CLAIM));
}
