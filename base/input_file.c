/* input_file.c - a copy is a memfd named "input:DESCRIPTOR:PATH_HASH:INODE", found through /proc.
 *
 * DESCRIPTOR is the N of /dev/fd/N, or -1. A regular file behind such a path is read again each
 * time. It gets an empty copy, which only records its descriptor.
 */
#include "base/input_file.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "base/hash.h"
#include "base/text.h"

#define NAME_BYTES 96u
#define LINK_PREFIX "/memfd:input:"

static int descriptor_of(const char *path)
{
    struct slice rest = slice_str(path);
    int64_t n = -1;
    bool named = str_skip(&rest, "/dev/fd/") || str_skip(&rest, "/proc/self/fd/");
    return named && str_to_int((const char *)rest.data, &n) && n >= 0 && n <= INT_MAX ? (int)n : -1;
}

/* Returns the first copy for which `visit` is true, or -1. `name` is what follows "input:". */
static int find_copy(bool (*visit)(int fd, const char *name, const char *arg), const char *arg)
{
    int dir = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return -1;
    }
    int found = -1;
    struct dirent64 entries[8];
    for (ssize_t n; found < 0 && (n = getdents64(dir, entries, sizeof(entries))) > 0;) {
        for (ssize_t at = 0; found < 0 && at < n;) {
            const struct dirent64 *entry = (const void *)((const char *)entries + at);
            at += entry->d_reclen;
            char link[2 * NAME_BYTES] = "";
            int fd = (int)strtol(entry->d_name, NULL, 10);
            if (readlinkat(dir, entry->d_name, link, sizeof(link) - 1) > 0 &&
                str_starts(link, LINK_PREFIX) && visit(fd, link + strlen(LINK_PREFIX), arg)) {
                found = fd;
            }
        }
    }
    (void)close(dir);
    return found;
}

/* Whether a memfd has the name `wanted`. In /proc, the kernel appends " (deleted)" to that name. */
static bool has_name(int fd, const char *name, const char *wanted)
{
    (void)fd;
    return str_starts(name, wanted) && name[strlen(wanted)] == ' ';
}

static bool keep_for_exec(int fd, const char *name, const char *unused)
{
    (void)unused;
    (void)fcntl(fd, F_SETFD, 0);
    (void)fcntl((int)strtol(name, NULL, 10), F_SETFD, 0); /* harmless for -1 */
    return false;
}

/* The descriptor stays open until the process ends. */
static enum err make_copy(const char *name, const char *path, struct slice content,
                          struct err_ctx *ec)
{
    int fd = memfd_create(name, MFD_CLOEXEC);
    if (fd >= 0 && write(fd, content.data, content.len) == (ssize_t)content.len) {
        return OK;
    }
    enum err e = files_fail("keep a copy of", path, ec);
    if (fd >= 0) {
        (void)close(fd);
    }
    return e;
}

/* Whether reading the file uses up its content: a pipe, or standard input if that is a terminal. */
static bool gives_once(const char *path, const struct stat *st)
{
    return S_ISFIFO(st->st_mode) || (S_ISCHR(st->st_mode) && str_eq(path, "/dev/stdin"));
}

bool input_file_is_special(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 && (gives_once(path, &st) || descriptor_of(path) >= 0);
}

enum err input_file_refuse_pipe(const char *path, struct err_ctx *ec)
{
    struct stat st;
    return stat(path, &st) == 0 && gives_once(path, &st)
               ? err_set(ec, ERR_INVALID, "%s is a pipe: save its content in a file first", path)
               : OK;
}

enum err input_file_read(const char *path, size_t bytes_max, struct bytes *out, struct err_ctx *ec)
{
    struct stat st;
    if (!input_file_is_special(path) || stat(path, &st) != 0) {
        return file_read_into(path, bytes_max, true, out, ec);
    }
    char name[NAME_BYTES];
    (void)snprintf(name, sizeof(name), "input:%d:%" PRIx64 ":%ju", descriptor_of(path),
                   hash64(path, strlen(path)), (uintmax_t)st.st_ino);
    int copy = find_copy(has_name, name + strlen("input:"));
    if (copy >= 0) {
        /* A copy that was inherited through execve has lost its close-on-exec flag. */
        (void)fcntl(copy, F_SETFD, FD_CLOEXEC);
    }
    if (copy >= 0 && gives_once(path, &st)) {
        char source[NAME_BYTES];
        (void)snprintf(source, sizeof(source), "/proc/self/fd/%d", copy);
        return file_read_into(source, bytes_max, true, out, ec);
    }
    size_t start = out->len;
    enum err e = file_read_into(path, bytes_max, true, out, ec);
    if (e != OK || copy >= 0) {
        return e;
    }
    size_t n_kept = gives_once(path, &st) ? out->len - start : 0;
    return make_copy(name, path, slice_of(out->data + start, n_kept), ec);
}

void input_file_keep_for_exec(void)
{
    (void)find_copy(keep_for_exec, NULL);
}
