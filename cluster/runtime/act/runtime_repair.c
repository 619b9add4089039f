/* runtime_repair.c - see runtime_repair.h. */
#include "cluster/runtime/act/runtime_repair.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>
/* In glibc before 2.36, <sys/mount.h> fails if this header comes first. */
#include <linux/fs.h>

#include "api/kube/object/json.h"
#include "base/clock.h"
#include "base/files.h"
#include "engine/bolt.h"

/* All runtimes cache their CNI results here, in files named NETWORK-SANDBOX-INTERFACE. */
#define CNI_RESULTS "/var/lib/cni/results"
#define PLUGIN RUNTIME_ROOT "/io.containerd."
#define BLOBS PLUGIN "content.v1.content/blobs/sha256"
#define DOWNLOADS PLUGIN "content.v1.content/ingest"
/* The prefix of a state that was set aside. It begins like the plugins' folders, so `reset` removes
 * it with them. */
#define DAMAGED "io.containerd.damaged."
#define MOVING RUNTIME_ROOT "/" DAMAGED "unfinished"
#define SOCKETS RUNTIME_STATE "/" RUNTIME_SHIM_SOCKETS
#define SOCKET_AGE_MIN_S 60 /* a younger one may belong to a shim that is about to listen */

static const struct database {
    const char *path;
    /* The folder whose content the database indexes. If that has entries, a missing or empty
     * database counts as damage. */
    const char *indexed;
} databases[] = {
    {PLUGIN "metadata.v1.bolt/meta.db", BLOBS},
    {PLUGIN "snapshotter.v1.overlayfs/metadata.db", PLUGIN "snapshotter.v1.overlayfs/snapshots"},
    {PLUGIN "snapshotter.v1.native/metadata.db", PLUGIN "snapshotter.v1.native/snapshots"},
};

static enum err read_at(void *arg, uint64_t offset, uint8_t *dst, size_t n, struct err_ctx *ec)
{
    (void)ec;
    return pread(*(int *)arg, dst, n, (off_t)offset) == (ssize_t)n ? OK : ERR_IO;
}

/* Returns the damage in a database, or NULL. An I/O error may be temporary, so it does not count as
 * damage. */
static const char *damage_of(struct arena *a, const struct database *database)
{
    struct stat status = {0};
    if (stat(database->path, &status) != 0 && errno != ENOENT) {
        return NULL;
    }
    if (status.st_size == 0) {
        return file_list(a, database->indexed, NULL)[0] != NULL ? "it is missing or empty" : NULL;
    }
    struct err_ctx ec = {{0}};
    int fd = open(database->path, O_RDONLY | O_CLOEXEC);
    enum err e =
        bolt_check_nested(&(struct bolt_source){read_at, &fd, (uint64_t)status.st_size}, &ec);
    file_close(fd);
    return e == ERR_CORRUPT ? str_copy(a, ec.text) : NULL;
}

/* Moves the folders of containerd's plugins aside. They refer to each other, so all of them have to
 * go. They are first collected in MOVING, whose presence makes the next start finish an interrupted
 * move. */
static const char *set_aside(struct arena *a)
{
    struct err_ctx ec = {{0}};
    enum err e = make_parents(MOVING "/.", &ec);
    const char *error = NULL;
    const char *const *names = file_list(a, RUNTIME_ROOT, &error);
    if (error != NULL) {
        return error;
    }
    STRINGS_EACH (name, names) {
        if (e == OK && str_starts(*name, "io.containerd.") && !str_starts(*name, DAMAGED) &&
            !str_eq(*name, RUNTIME_OPT_PLUGIN)) {
            e = files_move(path_join(a, RUNTIME_ROOT, *name), path_join(a, MOVING, *name), &ec);
        }
    }
    char kept[] = RUNTIME_ROOT "/" DAMAGED "XXXXXX";
    if (e == OK) {
        e = mkdtemp(kept) != NULL ? files_move(MOVING, kept, &ec) : files_fail("create", kept, &ec);
    }
    return e == OK ? NULL : str_printf(a, "cannot set the damaged state aside: %s", ec.text);
}

/* Makes changes of the blobs' folder synchronous, like `chattr +D`, where the file system allows
 * it. Most versions of containerd sync a blob's content but not its directory entry. After a power
 * cut the blob could then be recorded but missing, and would never be fetched again. */
static void sync_blob_names(struct arena *a)
{
    int flags = 0;
    int fd = file_make_dirs(a, BLOBS, 0755) == NULL ? open(BLOBS, O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0 && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
        (void)ioctl(fd, FS_IOC_SETFLAGS, &(int){flags | FS_DIRSYNC_FL});
    }
    file_close(fd);
}

/* The state is examined only while neither containerd nor any shim runs. An empty state would not
 * know the running containers, and their pods would be started a second time. */
const char *runtime_repair(struct arena *a, struct logger *log)
{
    const char *error = NULL;
    if (runtime_is_idle()) {
        bool is_damaged = file_find(a, MOVING, &error);
        for (size_t i = 0; !is_damaged && i < ARRAY_LEN(databases); i++) {
            const char *damage = damage_of(a, &databases[i]);
            is_damaged = damage != NULL;
            if (is_damaged) {
                log_warn(log, "a database is damaged, so containerd starts with a new state",
                         F_STR("path", databases[i].path), F_STR("error", damage));
            }
        }
        error = error == NULL && is_damaged ? set_aside(a) : error;
        /* Unfinished downloads were never synced and may be torn, but a pull would resume them. */
        files_remove(DOWNLOADS);
    }
    if (error == NULL) {
        sync_blob_names(a);
    }
    return error;
}

const char *runtime_damaged_state(struct arena *a)
{
    STRINGS_EACH (name, file_list(a, RUNTIME_ROOT, NULL)) {
        if (str_starts(*name, DAMAGED) && !files_exist(MOVING)) {
            return path_join(a, RUNTIME_ROOT, *name);
        }
    }
    return NULL;
}

void runtime_drop_torn_results(struct arena *a, const char *sandbox_id)
{
    const char *middle = str_printf(a, "-%s-", sandbox_id);
    STRINGS_EACH (name, file_list(a, CNI_RESULTS, NULL)) {
        const struct file_path path = files_join(CNI_RESULTS, *name);
        const char *error = NULL;
        if (strstr(*name, middle) != NULL &&
            kube_json_parse(a, file_read(a, path.text, &error), NULL) == NULL && error == NULL) {
            (void)unlink(path.text); /* If this fails, the pod's events show the resulting error. */
        }
    }
}

void runtime_pin_sockets(struct arena *a)
{
    STRINGS_EACH (name, file_list(a, SOCKETS, NULL)) {
        const struct file_path path = files_join(SOCKETS, *name);
        struct statx status;
        if (statx(AT_FDCWD, path.text, 0, 0, &status) == 0 &&
            (status.stx_attributes_mask & ~status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0) {
            /* The socket may have just been removed. */
            (void)mount(path.text, path.text, NULL, MS_BIND, NULL);
        }
    }
}

void runtime_drop_dead_sockets(struct arena *a)
{
    const time_t now_s = (time_t)(clock_wall_ns(clock_real()) / 1000000000);
    STRINGS_EACH (name, file_list(a, SOCKETS, NULL)) {
        const struct file_path path = files_join(SOCKETS, *name);
        struct stat status;
        if (stat(path.text, &status) == 0 && now_s - status.st_mtime > SOCKET_AGE_MIN_S &&
            runtime_listener(path.text) < 0 && errno == ECONNREFUSED) {
            (void)umount2(path.text, MNT_DETACH); /* it may not be mounted */
            (void)unlink(path.text);              /* if this fails, the next call tries again */
        }
    }
}
