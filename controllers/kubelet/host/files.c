/* files.c - directories and mounts. */
#include "controllers/kubelet/host/files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

struct val *host_list(struct arena *a, const char *path)
{
    struct val *names = val_new_list(a);
    STRINGS_EACH (name, file_list(a, path)) {
        val_push(names, val_new_str(a, *name));
    }
    return names;
}

/* Asking for no attribute keeps a network file system from asking its server.
 * A file system that has lost its server or its disk fails the call, and is a mount all the same. */
bool host_is_mount(const char *path)
{
    struct statx status;
    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, 0, &status) != 0) {
        return errno == ESTALE || errno == ENOTCONN || errno == EHOSTDOWN || errno == EIO;
    }
    return (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

/* proc_pid_mountinfo(5): the fifth field is the mount point, with blanks and backslashes in octal.
 * The last one has the file system's options. */
bool host_mount_has_option(struct arena *a, const char *mounts, const char *path,
                           const char *option)
{
    struct bytes text = {0};
    for (; *path != '\0'; path++) {
        bytes_printf(&text, strchr(" \t\n\\", *path) != NULL ? "\\%03o" : "%c", *path);
    }
    path = str_take_bytes(a, &text);
    const char *options = "";
    size_t longest = 0;
    for (const char **line = str_split(a, mounts, '\n'); *line != NULL; line++) {
        const char **field = str_split(a, *line, ' ');
        for (int i = 0; i < 4 && *field != NULL; i++) {
            field++;
        }
        if (*field != NULL && strlen(*field) >= longest &&
            (str_eq(*field, path) || path_relative(a, *field, path) != NULL)) {
            longest = strlen(*field);
            options = strrchr(*line, ' ') + 1;
        }
    }
    return str_in(option, str_split(a, options, ','));
}

bool host_has_selinux(void)
{
    return access("/sys/fs/selinux/enforce", F_OK) == 0;
}

const char *host_unmount(struct arena *a, const char *path)
{
    while (host_is_mount(path)) {
        if (umount2(path, UMOUNT_NOFOLLOW) != 0) {
            return file_fault(a, "unmount", path);
        }
    }
    return NULL;
}
