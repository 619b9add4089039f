/* vfs_file.c - whole small files by way of any vfs. */
#include "base/files.h"
#include "base/vfs.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/input_file.h"
#include "base/mem.h"

enum err vfs_read_file(struct vfs *v, const char *path, size_t bytes_max, struct bytes *out,
                       struct err_ctx *ec)
{
    if (v == vfs_real()) {
        return input_file_read(path, bytes_max, out, ec);
    }
    struct vfs_file *f = NULL;
    enum err e = v->ops->open(v, path, VFS_READ, &f, ec);
    if (e != OK) {
        return e;
    }
    uint64_t size = 0;
    e = f->ops->size(f, &size, ec);
    if (e == OK && size > bytes_max) {
        e = err_set(ec, ERR_LIMIT, "read %s: %llu bytes, at most %zu are taken", path,
                    (unsigned long long)size, bytes_max);
    }
    if (e == OK) {
        size_t n_read = 0;
        uint8_t *at = bytes_reserve(out, (size_t)size);
        e = f->ops->pread(f, at, (size_t)size, 0, &n_read, ec);
        if (e == OK) {
            out->len += n_read;
        }
    }
    f->ops->close(f);
    return e;
}

/* A `mode` other than 0 needs the real disk. */
static enum err write_new(struct vfs *v, const char *path, struct slice content, mode_t mode,
                          struct err_ctx *ec)
{
    struct vfs_file *f = NULL;
    enum err e = v->ops->open(v, path, VFS_CREATE, &f, ec);
    if (e != OK) {
        return e;
    }
    e = f->ops->truncate(f, 0, ec); /* a crash may have left an older attempt */
    if (e == OK && mode != 0 && chmod(path, mode) != 0) {
        e = err_set(ec, err_from_errno(errno), "chmod %s: %s", path, strerror(errno));
    }
    if (e == OK && content.len > 0) {
        struct iovec iov = {(void *)(uintptr_t)content.data, content.len};
        e = f->ops->pwritev(f, &iov, 1, 0, ec);
    }
    if (e == OK) {
        e = f->ops->sync(f, ec);
    }
    f->ops->close(f);
    return e;
}

static enum err replace(struct vfs *v, const char *path, const char *temporary,
                        struct slice content, mode_t mode, struct err_ctx *ec)
{
    char *folder = path_parent(path);
    enum err e = write_new(v, temporary, content, mode, ec);
    e = e != OK ? e : v->ops->rename(v, temporary, path, ec);
    e = e != OK ? e : v->ops->sync_dir(v, folder, ec);
    free(folder);
    return e;
}

enum err vfs_write_file(struct vfs *v, const char *path, struct slice content, struct err_ctx *ec)
{
    char *temporary = xasprintf("%s.tmp", path);
    enum err e = replace(v, path, temporary, content, 0, ec);
    free(temporary);
    return e;
}

enum err make_parents(const char *path, struct err_ctx *ec)
{
    struct vfs *v = vfs_real();
    char *folder = path_parent(path);
    char *above = path_parent(folder);
    enum err e = OK;
    if (access(folder, F_OK) != 0 && strcmp(folder, above) != 0) {
        e = make_parents(folder, ec);
        e = e != OK ? e : v->ops->mkdir(v, folder, ec);
        e = e != OK && e != ERR_EXISTS ? e : v->ops->sync_dir(v, above, ec);
    }
    free(above);
    free(folder);
    return e;
}

enum err replace_file(const char *path, struct slice content, mode_t mode, struct err_ctx *ec)
{
    char *temporary = xasprintf("%s.%d.tmp", path, (int)getpid()); /* programs may share a folder */
    (void)unlink(temporary); /* what a crash has left may be readable by others */
    enum err e = make_parents(path, ec);
    e = e != OK ? e : replace(vfs_real(), path, temporary, content, mode, ec);
    if (e != OK) {
        (void)unlink(temporary); /* the failure above is the one to report */
    }
    free(temporary);
    return e;
}
