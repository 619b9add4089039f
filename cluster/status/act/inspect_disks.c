/* inspect_disks.c - whether this host's disks take a write.
 *
 * A write to a stalled disk cannot be interrupted, and its process cannot exit until the disk
 * answers. So a child makes the write, and is left behind if it takes too long. The file has no
 * name, so nothing stays on the disk however the child ends.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "base/string_list.h"
#include "cluster/host/act/datadir.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/status/act/inspect.h"

#define LOOK_MS 2u

/* The exit status is an errno, or 0. */
static _Noreturn void write_and_exit(const char *path)
{
    /* A pipe that this process kept open while it hangs would block the reader of the output. */
    closefrom(STDIN_FILENO);
    int fd = open(path, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    _exit(fd >= 0 && write(fd, "\n", 1) == 1 && fdatasync(fd) == 0 ? 0 : errno);
}

/* Other errors, such as a missing permission or feature, say nothing about the disk. */
static bool is_of_disk(int error)
{
    return error == EROFS || error == EIO || error == EUCLEAN || error == EBADMSG ||
           error == ENXIO || error == ENODEV || error == ESTALE || error == ENOTCONN;
}

static struct disk_failure try_write(struct arena *a, const struct host *host, const char *path,
                                     const char *const **unchecked)
{
    const bool never = false;
    const uint64_t end_ms = loop_now_ms(host->loop) + DIAGNOSE_WRITE_MAX_S * UINT64_C(1000);
    int status = 0;
    pid_t pid = fork();
    if (pid == 0) {
        write_and_exit(path);
    }
    while (pid > 0 && waitpid(pid, &status, WNOHANG) == 0) {
        if (loop_now_ms(host->loop) > end_ms) {
            /* The diagnosis is printed last, and each read until then may wait for that disk. */
            log_warn(host->log, "a disk has stalled, so this command may hang too",
                     F_STR("path", path));
            return (struct disk_failure){.kind = DISK_STALLED, .path = path};
        }
        task_await_for(host->task, &never, LOOK_MS);
    }
    int error = pid > 0 && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    const char *why =
        error >= 0 ? str_copy(a, strerror(error)) : "the process that writes to it has failed";
    if (is_of_disk(error)) {
        return (struct disk_failure){error == EROFS ? DISK_READ_ONLY : DISK_BROKEN, path, why};
    }
    /* Not every host has each folder, and a full disk is a fault of its own. */
    if (error != 0 && error != ENOENT && error != ENOSPC) {
        *unchecked =
            string_list_with(a, *unchecked, str_printf(a, "the disk of %s: %s", path, why));
    }
    return (struct disk_failure){0};
}

/* The paths are often on one disk, so only the first failure is reported. */
static struct disk_failure try_each(struct arena *a, const struct host *host,
                                    const char *const *paths, const char *const **unchecked)
{
    struct disk_failure failure = {0};
    for (; *paths != NULL && failure.kind == DISK_WORKS; paths++) {
        failure = try_write(a, host, *paths, unchecked);
    }
    return failure;
}

struct disk_failure inspect_disks(struct arena *a, const struct host *host,
                                  const char *const **unchecked)
{
    const struct disk_failure failure = try_each(
        a, host, STRINGS(host->config.data_dir, datadir_path(a, host, "store")), unchecked);
    if (failure.kind != DISK_WORKS) {
        return failure;
    }
    const char *unread = NULL; /* then the node's folders are unknown, and are left out */
    const struct val *trace =
        kube_json_parse(a, datadir_read(a, host, DATADIR_NODE_TRACE, &unread), NULL);
    bool has_own_runtime = runtime_kept(a, host, &unread) == RUNTIME_OWN;
    return try_each(a, host,
                    STRINGS(val_get_str(trace, "root-dir"), has_own_runtime ? RUNTIME_ROOT : NULL),
                    unchecked);
}
