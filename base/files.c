/* files.c - see files.h. */
#include "base/files.h"

#include "base/string_list.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define READ_BYTES 4096u
#define OPEN_TRIES 32 /* the kernel gives up on ".." while anything is renamed or mounted */

const char *file_fault(struct arena *a, const char *verb, const char *path)
{
    return str_printf(a, "%s %s: %s", verb, path, str_lower(a, strerror(errno)));
}

const char *path_join(struct arena *a, const char *directory, const char *name)
{
    return str_printf(a, "%s/%s", directory, name);
}

bool path_stays_below(const char *path)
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

const char *path_relative(struct arena *a, const char *outer, const char *inner)
{
    outer = plain_directory(a, outer);
    inner = plain_directory(a, inner);
    if (!str_starts(inner, outer) || str_eq(inner, outer)) {
        return NULL;
    }
    return str_of_slice(a, slice_of(inner + strlen(outer), strlen(inner) - strlen(outer) - 1));
}

int file_open_below(int directory, const char *path, int flags, uint64_t resolve)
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

void file_close(int fd)
{
    int error = errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    errno = error;
}

struct slice file_read_bytes(struct arena *a, const char *path)
{
    struct bytes text = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    while (fd >= 0 && text.len < FILE_READ_BYTES_MAX) {
        ssize_t n = read(fd, bytes_reserve(&text, READ_BYTES), READ_BYTES);
        if (n <= 0) {
            break;
        }
        text.len += (size_t)n;
    }
    file_close(fd);
    size_t len = text.len;
    return slice_of(str_take_bytes(a, &text), len);
}

const char *file_read(struct arena *a, const char *path)
{
    return (const char *)file_read_bytes(a, path).data;
}

int64_t file_number_in(const char *text, const char *key)
{
    for (const char *at = strstr(text, key); at != NULL; at = strstr(at + 1, key)) {
        if (at == text || at[-1] == '\n') {
            return strtoll(at + strlen(key), NULL, 10);
        }
    }
    return 0;
}

const char *file_write(struct arena *a, const char *path, struct slice content, mode_t mode)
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
    file_close(fd);
    return good ? NULL : file_fault(a, "write", path);
}

const char *file_make_dirs(struct arena *a, const char *path, mode_t mode)
{
    if (mkdir(path, mode) == 0 || errno == EEXIST) {
        return NULL;
    }
    const char *slash = strrchr(path, '/');
    if (errno != ENOENT || slash == NULL) {
        return file_fault(a, "mkdir", path);
    }
    const char *fault =
        file_make_dirs(a, str_of_slice(a, slice_of(path, (size_t)(slash - path))), mode);
    if (fault == NULL && mkdir(path, mode) != 0 && errno != EEXIST) {
        return file_fault(a, "mkdir", path);
    }
    return fault;
}

const char *const *file_list(struct arena *a, const char *path)
{
    struct bytes joined = {0}; /* no name has a slash */
    DIR *directory = opendir(path);
    int error = errno;
    size_t n = 0;
    for (const struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;) {
        if (!str_in(entry->d_name, STRINGS(".", ".."))) {
            bytes_add_str(&joined, n++ > 0 ? "/" : "");
            bytes_add_str(&joined, entry->d_name);
        }
    }
    if (directory != NULL) {
        (void)closedir(directory); /* it was only read */
    }
    const char **names = str_split(a, str_take_bytes(a, &joined), '/');
    names[n] = NULL;
    qsort(names, n, sizeof(*names), string_list_order);
    errno = error;
    return names;
}
