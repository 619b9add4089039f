/* files.c - single files, directories and mounts. */
#include "controllers/kubelet/host/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define READ_BYTES 4096u
#define OPEN_TRIES 32 /* the kernel gives up on ".." while anything is renamed or mounted */

const char *host_fault(struct arena *a, const char *verb, const char *path)
{
    return str_printf(a, "%s %s: %s", verb, path, str_lower(a, strerror(errno)));
}

const char *host_join(struct arena *a, const char *directory, const char *name)
{
    return str_printf(a, "%s/%s", directory, name);
}

bool host_path_stays_below(const char *path)
{
    return path[0] != '/' && !str_eq(path, "..") && !str_starts(path, "../") &&
           !str_ends(path, "/..") && strstr(path, "/../") == NULL;
}

/* Absolute, without empty parts, "." and "..", and with a final slash. */
static const char *plain_directory(struct arena *a, const char *path)
{
    const char **parts = str_split(a, path, '/');
    size_t n = 0;
    for (const char **part = parts; *part != NULL; part++) {
        if (str_eq(*part, "..")) {
            n -= n > 0;
        } else if (!str_in(*part, STRINGS("", "."))) {
            parts[n++] = *part;
        }
    }
    parts[n] = NULL;
    return n > 0 ? str_printf(a, "/%s/", str_join(a, parts, "/")) : "/";
}

const char *host_path_below(struct arena *a, const char *outer, const char *inner)
{
    outer = plain_directory(a, outer);
    inner = plain_directory(a, inner);
    if (!str_starts(inner, outer) || str_eq(inner, outer)) {
        return NULL;
    }
    return str_of_slice(a, slice_of(inner + strlen(outer), strlen(inner) - strlen(outer) - 1));
}

int host_open_below(int directory, const char *path, int flags, uint64_t resolve)
{
    struct open_how how = {.flags = (unsigned)(flags | O_CLOEXEC),
                           .resolve = resolve | RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS};
    long fd = -1;
    errno = EAGAIN;
    for (int i = 0; fd < 0 && errno == EAGAIN && i < OPEN_TRIES; i++) {
        fd = syscall(SYS_openat2, directory, path, &how, sizeof(how));
    }
    return (int)fd;
}

void host_close(int fd)
{
    int error = errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    errno = error;
}

struct slice host_read_bytes(struct arena *a, const char *path)
{
    struct bytes text = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    while (fd >= 0 && text.len < HOST_READ_BYTES_MAX) {
        ssize_t n = read(fd, bytes_reserve(&text, READ_BYTES), READ_BYTES);
        if (n <= 0) {
            break;
        }
        text.len += (size_t)n;
    }
    host_close(fd);
    size_t len = text.len;
    return slice_of(str_take_bytes(a, &text), len);
}

const char *host_read(struct arena *a, const char *path)
{
    return (const char *)host_read_bytes(a, path).data;
}

int64_t host_number_in(const char *text, const char *key)
{
    for (const char *at = strstr(text, key); at != NULL; at = strstr(at + 1, key)) {
        if (at == text || at[-1] == '\n') {
            return strtoll(at + strlen(key), NULL, 10);
        }
    }
    return 0;
}

const char *host_write(struct arena *a, const char *path, struct slice content, mode_t mode)
{
    int fd = open(path, O_WRONLY | O_TRUNC | O_NOFOLLOW | O_CLOEXEC);
    bool good = fd >= 0;
    if (!good && errno == ENOENT) {
        fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
        good = fd >= 0 && fchmod(fd, mode) == 0;
    }
    if (good && content.len > 0) {
        errno = ENOSPC; /* the reason for a short write */
        good = write(fd, content.data, content.len) == (ssize_t)content.len;
    }
    host_close(fd);
    return good ? NULL : host_fault(a, "write", path);
}

const char *host_make_dirs(struct arena *a, const char *path, mode_t mode)
{
    if (mkdir(path, mode) == 0 || errno == EEXIST) {
        return NULL;
    }
    const char *slash = strrchr(path, '/');
    if (errno != ENOENT || slash == NULL) {
        return host_fault(a, "mkdir", path);
    }
    const char *fault =
        host_make_dirs(a, str_of_slice(a, slice_of(path, (size_t)(slash - path))), mode);
    if (fault == NULL && mkdir(path, mode) != 0 && errno != EEXIST) {
        return host_fault(a, "mkdir", path);
    }
    return fault;
}

struct val *host_list(struct arena *a, const char *path)
{
    struct val *names = val_new_list(a);
    DIR *directory = opendir(path);
    if (directory == NULL) {
        return names;
    }
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        if (!str_in(entry->d_name, STRINGS(".", ".."))) {
            val_push(names, val_new_str(a, entry->d_name));
        }
    }
    (void)closedir(directory);
    val_sort_strings(names);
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
            (str_eq(*field, path) || host_path_below(a, *field, path) != NULL)) {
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
            return host_fault(a, "unmount", path);
        }
    }
    return NULL;
}
