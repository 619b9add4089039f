/* tree.c - walks over trees that a container has written, and may still be changing.
 *
 * Each entry is opened by its name in its open parent, and the kernel refuses to cross a mount.
 * What happens to the entry then happens to that descriptor.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/kubelet/host/files.h"

#define DEPTH_MAX 256u /* deeper directories are visited, but not entered */
#define BLOCK_BYTES 512

struct entry {
    int parent; /* negative for the top */
    const char *name;
    int fd;
    struct stat status;
    unsigned depth;
};

struct walk {
    /* Called for children before their parent. Returns false with errno set. */
    bool (*visit)(struct walk *w, const struct entry *e);
    int top;
    int error; /* the first errno */
    bool met_mount;

    bool moved_up;           /* removal */
    struct host_usage usage; /* measuring */
    gid_t group;             /* sharing */
    mode_t bits;
};

static void note_error(struct walk *w)
{
    w->met_mount = w->met_mount || errno == EXDEV;
    if (w->error == 0 && errno != ENOENT && errno != EXDEV) {
        w->error = errno;
    }
}

static void walk_entry(struct walk *w, struct entry e);

static void walk_children(struct walk *w, const struct entry *e)
{
    int fd = openat(e->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;
    if (directory == NULL) {
        note_error(w);
        file_close(fd);
        return;
    }
    for (const struct dirent *child; (child = readdir(directory)) != NULL;) {
        if (!str_in(child->d_name, STRINGS(".", ".."))) {
            int opened = file_open_below(fd, child->d_name, O_PATH | O_NOFOLLOW, RESOLVE_NO_XDEV);
            walk_entry(w, (struct entry){fd, child->d_name, opened, .depth = e->depth + 1});
        }
    }
    (void)closedir(directory);
}

/* Closes e.fd. */
static void walk_entry(struct walk *w, struct entry e)
{
    bool opened = e.fd >= 0 && fstat(e.fd, &e.status) == 0;
    if (opened && S_ISDIR(e.status.st_mode) && e.depth < DEPTH_MAX) {
        walk_children(w, &e);
    }
    if (!opened || !w->visit(w, &e)) {
        note_error(w);
    }
    file_close(e.fd);
}

static void walk(struct walk *w, const char *path)
{
    w->top = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    walk_entry(w, (struct entry){.parent = AT_FDCWD, .name = path, .fd = w->top});
    errno = w->error;
}

/* A directory that is too deep moves to the top, where the next walk finds it. */
static bool remove_entry(struct walk *w, const struct entry *e)
{
    bool is_directory = S_ISDIR(e->status.st_mode);
    if (!is_directory || e->depth < DEPTH_MAX) {
        return unlinkat(e->parent, e->name, is_directory ? AT_REMOVEDIR : 0) == 0;
    }
    char name[32];
    (void)snprintf(name, sizeof(name), "deep-%ju", (uintmax_t)e->status.st_ino);
    bool moved = renameat(e->parent, e->name, w->top, name) == 0;
    w->moved_up = w->moved_up || moved;
    return moved;
}

const char *host_remove_tree(struct arena *a, const char *path)
{
    struct walk w = {.met_mount = host_is_mount(path), .moved_up = true};
    while (w.moved_up && !w.met_mount) {
        w = (struct walk){.visit = remove_entry};
        walk(&w, path);
    }
    if (w.met_mount) {
        return str_printf(a, "remove %s: something is still mounted there", path);
    }
    return w.error != 0 ? file_fault(a, "remove", path) : NULL;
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

struct host_usage host_tree_usage(const char *path)
{
    struct walk w = {.visit = measure_entry};
    walk(&w, path);
    return w.usage;
}

bool host_tree_has_mount(const char *path)
{
    struct walk w = {.visit = measure_entry, .met_mount = host_is_mount(path)};
    if (!w.met_mount) {
        walk(&w, path);
    }
    return w.met_mount;
}

static bool share_entry(struct walk *w, const struct entry *e)
{
    char path[32];
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", e->fd);
    mode_t mode = e->status.st_mode;
    mode |= w->bits | (S_ISDIR(mode) ? S_ISGID | S_IXUSR | S_IXGRP : 0u);
    return fchownat(e->fd, "", (uid_t)-1, w->group, AT_EMPTY_PATH) == 0 &&
           (S_ISLNK(mode) || chmod(path, mode & ALLPERMS) == 0);
}

const char *host_share_tree(struct arena *a, const char *path, gid_t group, bool read_only)
{
    struct walk w = {.visit = share_entry, .group = group, .bits = read_only ? 0440 : 0660};
    walk(&w, path);
    return w.error != 0 ? file_fault(a, "apply fsGroup to", path) : NULL;
}
