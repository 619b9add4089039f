/* reread.c - the copy is a memfd, and each open of its name in /proc starts at its first byte. */
#include "base/reread.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIECE_BYTES 4096u

static enum err copy_bytes(int from, int to, size_t bytes_max, struct err_ctx *ec)
{
    char piece[PIECE_BYTES];
    for (size_t total = 0; total <= bytes_max;) {
        ssize_t n = read(from, piece, sizeof(piece));
        if (n == 0) {
            return OK;
        }
        if (n < 0 ? errno != EINTR : write(to, piece, (size_t)n) != n) {
            return err_set(ec, ERR_IO, "%s", strerror(errno));
        }
        total += n < 0 ? 0 : (size_t)n;
    }
    return err_set(ec, ERR_LIMIT, "longer than %zu bytes", bytes_max);
}

static enum err make_copy(struct reread_copy *copy, size_t bytes_max, struct err_ctx *ec)
{
    int from = open(copy->original, O_RDONLY | O_CLOEXEC);
    if (from < 0) {
        return err_set(ec, ERR_IO, "%s", strerror(errno));
    }
    int to = memfd_create("pipe", MFD_CLOEXEC);
    enum err e = to < 0 ? err_set(ec, ERR_IO, "memfd_create: %s", strerror(errno))
                        : copy_bytes(from, to, bytes_max, ec);
    (void)close(from);
    if (e != OK && to >= 0) {
        (void)close(to);
    }
    (void)snprintf(copy->path, sizeof(copy->path), "/proc/self/fd/%d", to);
    return e;
}

enum err reread_path(struct reread *r, const char **path, size_t bytes_max, struct err_ctx *ec)
{
    struct stat st;
    if (*path == NULL || stat(*path, &st) != 0 || !(S_ISFIFO(st.st_mode) || S_ISCHR(st.st_mode))) {
        return OK;
    }
    size_t i = 0;
    while (i < r->n && (r->copies[i].device != st.st_dev || r->copies[i].inode != st.st_ino)) {
        i++;
    }
    if (i == REREAD_COPIES_MAX) {
        return err_set(ec, ERR_LIMIT, "read %s: more than %u pipes", *path, REREAD_COPIES_MAX);
    }
    if (i == r->n) {
        r->copies[i] = (struct reread_copy){st.st_dev, st.st_ino, .original = *path};
        enum err e = make_copy(&r->copies[i], bytes_max, ec);
        if (e != OK) {
            return err_wrap(ec, e, "read %s", *path);
        }
        r->n++;
    }
    *path = r->copies[i].path;
    return OK;
}

void reread_name_original(const struct reread *r, struct err_ctx *ec)
{
    for (size_t i = 0; i < r->n; i++) {
        const struct err_ctx old = *ec;
        const char *found = strstr(old.text, r->copies[i].path);
        const char *rest = found == NULL ? NULL : found + strlen(r->copies[i].path);
        if (found != NULL && !isdigit((unsigned char)*rest)) {
            *ec = (struct err_ctx){{0}};
            (void)err_set(ec, ERR_INVALID, "%.*s%s%s", (int)(found - old.text), old.text,
                          r->copies[i].original, rest);
        }
    }
}
