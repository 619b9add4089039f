/* tree.c - walks over trees that a container has written, and may still be changing.
 *
 * Each entry is opened by its name in its open parent, and the kernel refuses to cross a mount.
 * What happens to the entry then happens to that descriptor.
 *
 * A directory is read to its end before any of its subdirectories is entered, and their names wait
 * on the heap. So neither the stack nor the number of descriptors grows with the depth. A deep
 * directory is closed while the walk is below it, and is opened again as ".." of its child.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/kubelet/host/files.h"

#define OPEN_LEVELS 64u /* the directories of so many levels stay open */
#define BLOCK_BYTES 512

struct entry {
    int parent;
    const char *name;
    int fd;
    struct stat status;
};

struct directory {
    struct directory *parent;  /* NULL for the top */
    struct directory *waiting; /* owned: the subdirectories that have not been entered */
    struct directory *next;    /* in the parent's list of those */
    int fd;                    /* negative while it is closed, or if it cannot be opened */
    size_t depth;
    dev_t device;
    ino_t inode;
    char name[];
};

struct walk {
    /* Called for children before their parent. Returns false with errno set. */
    bool (*visit)(struct walk *w, const struct entry *e);
    int error; /* the first errno */
    bool met_mount;

    struct host_usage usage; /* measuring */
    gid_t group;             /* sharing */
    mode_t bits;
    bool has_shared; /* at least one entry */
};

static void note_error(struct walk *w)
{
    w->met_mount = w->met_mount || errno == EXDEV;
    if (w->error == 0 && errno != ENOENT && errno != EXDEV) {
        w->error = errno;
    }
}

static struct directory *directory_create(struct directory *parent, const char *name)
{
    struct directory *d = xcalloc(1, sizeof(*d) + strlen(name) + 1);
    memcpy(d->name, name, strlen(name));
    d->parent = parent;
    if (parent != NULL) {
        d->depth = parent->depth + 1;
        d->next = parent->waiting;
        parent->waiting = d;
    }
    return d;
}

static int open_entry(int parent, const char *name)
{
    return file_open_below(parent, name, O_PATH | O_NOFOLLOW, RESOLVE_NO_XDEV);
}

static void visit_or_defer(struct walk *w, struct directory *d, const char *name)
{
    struct entry e = {.parent = d->fd, .name = name, .fd = open_entry(d->fd, name)};
    bool opened = e.fd >= 0 && fstat(e.fd, &e.status) == 0;
    if (opened && S_ISDIR(e.status.st_mode)) {
        directory_create(d, name);
    } else if (!opened || !w->visit(w, &e)) {
        note_error(w);
    }
    file_close(e.fd);
}

/* It may be another kind of file, as the top, or if the name has been replaced. */
static void enter(struct walk *w, struct directory *d)
{
    struct stat status;
    if (d->fd < 0 || fstat(d->fd, &status) != 0) {
        note_error(w);
        return;
    }
    d->device = status.st_dev;
    d->inode = status.st_ino;
    if (!S_ISDIR(status.st_mode)) {
        return;
    }
    int fd = openat(d->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = fd >= 0 ? fdopendir(fd) : NULL;
    if (stream == NULL) {
        note_error(w);
        file_close(fd);
        return;
    }
    errno = 0;
    for (const struct dirent *child; (child = readdir(stream)) != NULL; errno = 0) {
        if (!str_in(child->d_name, STRINGS(".", ".."))) {
            visit_or_defer(w, d, child->d_name);
        }
    }
    note_error(w); /* errno is 0 at the directory's end */
    (void)closedir(stream);
}

/* If the child has been moved, ".." is another directory. The rest of the closed levels is then
 * out of reach, and the walk goes on at the deepest open one. */
static void reopen_parent(struct walk *w, const struct directory *child)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_NO_XDEV};
    struct directory *parent = child->parent;
    struct stat status;
    int fd = (int)syscall(SYS_openat2, child->fd, "..", &how, sizeof(how));
    if (fd >= 0 && fstat(fd, &status) == 0 && status.st_dev == parent->device &&
        status.st_ino == parent->inode) {
        parent->fd = fd;
        return;
    }
    w->error = w->error != 0 ? w->error : ESTALE;
    file_close(fd);
}

/* Visit and free a directory whose children are done. Returns its parent. */
static struct directory *leave(struct walk *w, struct directory *d)
{
    struct directory *parent = d->parent;
    if (d->fd >= 0 && parent != NULL && parent->fd < 0) {
        reopen_parent(w, d);
    }
    struct entry e = {
        .parent = parent != NULL ? parent->fd : AT_FDCWD, .name = d->name, .fd = d->fd};
    if (d->fd >= 0 && (fstat(e.fd, &e.status) != 0 || !w->visit(w, &e))) {
        note_error(w);
    }
    file_close(d->fd);
    free(d);
    return parent;
}

static void walk(struct walk *w, const char *path)
{
    struct directory *d = directory_create(NULL, path);
    d->fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    enter(w, d);
    while (d != NULL) {
        struct directory *child = d->waiting;
        if (child == NULL) {
            d = leave(w, d);
            continue;
        }
        d->waiting = child->next;
        child->fd = open_entry(d->fd, child->name);
        enter(w, child);
        if (child->waiting != NULL && d->depth >= OPEN_LEVELS) {
            file_close(d->fd);
            d->fd = -1;
        }
        d = child;
    }
}

static const char *error_of(struct arena *a, const struct walk *w, const char *verb,
                            const char *path)
{
    errno = w->error;
    return w->error != 0 ? file_error(a, verb, path) : NULL;
}

static bool remove_entry(struct walk *w, const struct entry *e)
{
    (void)w;
    return unlinkat(e->parent, e->name, S_ISDIR(e->status.st_mode) ? AT_REMOVEDIR : 0) == 0;
}

/* Each name of a file counts for its share of the blocks. */
static bool measure_entry(struct walk *w, const struct entry *e)
{
    bool shared = !S_ISDIR(e->status.st_mode) && e->status.st_nlink > 1;
    w->usage.bytes +=
        e->status.st_blocks * BLOCK_BYTES / (shared ? (int64_t)e->status.st_nlink : 1);
    w->usage.inodes++;
    return true;
}

static const char *walk_for_removal(struct arena *a, struct walk w, const char *path)
{
    w.met_mount = host_is_mount(path);
    if (!w.met_mount) {
        walk(&w, path);
    }
    return w.met_mount ? str_printf(a, "remove %s: something is still mounted there", path)
                       : error_of(a, &w, "remove", path);
}

const char *host_remove_tree(struct arena *a, const char *path)
{
    return walk_for_removal(a, (struct walk){.visit = remove_entry}, path);
}

const char *host_check_removal(struct arena *a, const char *path)
{
    return walk_for_removal(a, (struct walk){.visit = measure_entry}, path);
}

const char *host_tree_usage(struct arena *a, const char *path, struct host_usage *out)
{
    struct walk w = {.visit = measure_entry};
    walk(&w, path);
    *out = w.usage;
    return error_of(a, &w, "measure", path);
}

static bool share_entry(struct walk *w, const struct entry *e)
{
    char path[32];
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", e->fd);
    mode_t mode = e->status.st_mode;
    mode |= w->bits | (S_ISDIR(mode) ? S_ISGID | S_IXUSR | S_IXGRP : 0u);
    if (e->parent == AT_FDCWD && w->error != 0) {
        mode &= ~(mode_t)S_ISGID;
    }
    bool is_shared = fchownat(e->fd, "", (uid_t)-1, w->group, AT_EMPTY_PATH) == 0 &&
                     (S_ISLNK(mode) || chmod(path, mode & ALLPERMS) == 0);
    w->has_shared = w->has_shared || is_shared;
    return is_shared;
}

const char *host_share_tree(struct arena *a, const char *path, gid_t group, bool read_only,
                            bool *may_retry)
{
    struct walk w = {.visit = share_entry, .group = group, .bits = read_only ? 0440 : 0660};
    walk(&w, path);
    bool is_refusal = w.error == EPERM || w.error == EACCES || w.error == EROFS ||
                      w.error == ENOTSUP || w.error == EINVAL;
    *may_retry = w.error != 0 && (w.has_shared || !is_refusal);
    return error_of(a, &w, "apply fsGroup to", path);
}
