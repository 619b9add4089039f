/* self_check.c - see check_facts.h. */
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/broker.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/exits_file.h"
#include "cluster/system/name_server.h"
#include "cluster/system/server_user.h"

#define ERROR_BYTES_MAX 1000 /* of a child's error; the rest is left out */

/* Records the disk of `path` in `health`, if it has less free space than the one recorded so
 * far. */
static void measure(struct host_health *health, const char *path)
{
    struct statvfs disk;
    if (statvfs(path, &disk) != 0 || disk.f_blocks == 0) {
        return;
    }
    bool lacks_inodes = disk.f_files > 0 && disk.f_favail == 0;
    int64_t free_bytes = lacks_inodes ? 0 : (int64_t)(disk.f_bavail * disk.f_frsize);
    if (health->disk_bytes == 0 || free_bytes < health->disk_free_bytes) {
        health->disk = path;
        health->disk_bytes = (int64_t)(disk.f_blocks * disk.f_frsize);
        health->disk_free_bytes = free_bytes;
    }
}

/* Whether a table in the form of /etc/fstab has a line for `path` without the option noauto. */
static bool lists_mount(struct arena *a, const char *table, const char *path)
{
    FILE *file = setmntent(table, "re");
    struct mntent entry;
    char room[3 * PATH_MAX];
    bool found = false;
    while (file != NULL && !found && getmntent_r(file, &entry, room, sizeof(room)) != NULL) {
        found = str_in(entry.mnt_dir, STRINGS(path, str_printf(a, "%s/", path))) &&
                hasmntopt(&entry, "noauto") == NULL;
    }
    if (file != NULL) {
        (void)endmntent(file); /* nothing was written */
    }
    return found;
}

static const char *unmounted(struct arena *a, const char *const *paths)
{
    /* In the server's sandbox these paths are always mount points, so look at the mounts of its
     * parent. */
    const char *outside = str_printf(a, "/proc/%d/mounts", getppid());
    const char *mounts =
        broker_is_needed() && access(outside, R_OK) == 0 ? outside : "/proc/self/mounts";
    STRINGS_EACH (path, paths) {
        if (lists_mount(a, "/etc/fstab", *path) && !lists_mount(a, mounts, *path)) {
            return *path;
        }
    }
    return "";
}

static const char *error_of(struct arena *a, const struct host *host, const char *process)
{
    const char *error = NULL;
    struct slice text = datadir_read(a, host, str_printf(a, DATADIR_ERRORS "/%s", process), &error);
    text.len = text.len < ERROR_BYTES_MAX ? text.len : ERROR_BYTES_MAX;
    return str_or(error, str_trim(a, str_of_slice(a, text)));
}

struct host_health host_self_check(struct arena *a, const struct host *host)
{
    char room[PATH_MAX];
    const char *directory = realpath(host->config.data_dir, room) != NULL ? str_copy(a, room) : "";
    const char *store = str_printf(a, "%s/store", directory);
    struct host_health health = {
        .disk = "",
        .unmounted = unmounted(a, STRINGS(directory, store)),
        .server_error = error_of(a, host, "server"),
        .node_error = error_of(a, host, "node"),
        .supervisor_error = error_of(a, host, "up"),
        .server_as_root = server_user_reason(a, host),
        .dns_as_root = name_server_root_reason(a, host),
    };
    health.n_exits = exits_file_load(a, host, health.exits);
    if (directory[0] != '\0') {
        measure(&health, directory);
        measure(&health, store);
    }
    return health;
}
