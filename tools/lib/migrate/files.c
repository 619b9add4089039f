/* files.c - see files.h. */
#include "tools/lib/migrate/files.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "tools/lib/migrate/layout.h"
#include "wal/dir.h"

#define MAGIC_OFFSET 16 /* both formats begin with a page header of this size */
#define BBOLT_MAGIC 0xED0CDAEDu
#define LMDB_MAGIC 0xBEEFC0DEu
#define OPEN_DIRECTORIES_MAX 8

struct file_path files_join(const char *dir, const char *name)
{
    struct file_path path;
    (void)snprintf(path.text, sizeof(path.text), "%s/%s", dir, name);
    return path;
}

bool files_exist(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0;
}

bool files_same(const char *one, const char *other)
{
    struct stat a;
    struct stat b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

enum file_kind files_kind(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT || errno == ENOTDIR ? FILE_ABSENT : FILE_OTHER;
    }
    uint32_t magic = 0;
    bool whole = pread(fd, &magic, sizeof(magic), MAGIC_OFFSET) == (ssize_t)sizeof(magic);
    (void)close(fd);
    if (whole && magic == BBOLT_MAGIC) {
        return FILE_BBOLT;
    }
    return whole && magic == LMDB_MAGIC ? FILE_LMDB : FILE_OTHER;
}

enum err files_fail(const char *verb, const char *path, struct err_ctx *ec)
{
    int number = errno;
    const char *reason = strerror(number); /* etcd's tools print it in lower case */
    return err_set(ec, err_from_errno(number), "%s %s: %c%s", verb, path, tolower(reason[0]),
                   reason + 1);
}

enum err files_sync_parent(const char *path, struct err_ctx *ec)
{
    char *parent = wal_parent(path);
    enum err e = vfs_real()->ops->sync_dir(vfs_real(), parent, ec);
    free(parent);
    return e;
}

enum err files_sync(const char *path, struct err_ctx *ec)
{
    struct vfs_file *file = NULL;
    enum err e = vfs_real()->ops->open(vfs_real(), path, 0, &file, ec);
    if (e == OK) {
        e = file->ops->sync(file, ec);
        file->ops->close(file);
    }
    return e;
}

enum err files_move(const char *from, const char *to, struct err_ctx *ec)
{
    enum err e = vfs_real()->ops->rename(vfs_real(), from, to, ec);
    e = e == OK ? files_sync_parent(to, ec) : e;
    return e == OK ? files_sync_parent(from, ec) : e;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

void files_remove(const char *path)
{
    /* What stays is reported by the next call that needs the name. */
    (void)nftw(path, remove_one, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS);
}

struct file_owner files_owner(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 ? (struct file_owner){st.st_uid, st.st_gid}
                                : (struct file_owner){0};
}

enum err files_give(const char *path, struct file_owner owner, struct err_ctx *ec)
{
    struct stat st;
    if (geteuid() != 0 || owner.user == 0 || lstat(path, &st) != 0) {
        return OK;
    }
    /* The content first: until the directory is handed over, its new owner cannot change it. */
    struct file_names list = {0};
    enum err e = S_ISDIR(st.st_mode) && st.st_uid == 0 ? files_list(path, &list, ec) : OK;
    for (size_t i = 0; e == OK && i < list.n; i++) {
        e = files_give(files_join(path, list.names[i]).text, owner, ec);
    }
    files_names_deinit(&list);
    bool refused = e == OK && lchown(path, owner.user, owner.group) != 0 && errno != EPERM;
    return refused ? files_fail("change the owner of", path, ec) : e;
}

static void add_name(void *arg, const char *name)
{
    files_names_add(arg, name);
}

void files_names_add(struct file_names *list, const char *name)
{
    list->names = xrealloc(list->names, (list->n + 1) * sizeof(*list->names));
    list->names[list->n++] = xstrdup(name);
}

enum err files_list(const char *dir, struct file_names *out, struct err_ctx *ec)
{
    *out = (struct file_names){0};
    return files_exist(dir) ? vfs_real()->ops->list(vfs_real(), dir, add_name, out, ec) : OK;
}

enum err files_require_empty(const char *dir, struct err_ctx *ec)
{
    struct file_names list;
    enum err e = files_list(dir, &list, ec);
    bool empty =
        e == OK && (list.n == 0 || (list.n == 1 && strcmp(list.names[0], LAYOUT_LOST_FOUND) == 0));
    files_names_deinit(&list);
    return empty ? OK : err_set(ec, ERR_EXISTS, "\"%s\" not empty or could not be read", dir);
}

void files_names_deinit(struct file_names *list)
{
    for (size_t i = 0; i < list->n; i++) {
        free(list->names[i]);
    }
    free(list->names);
    *list = (struct file_names){0};
}
