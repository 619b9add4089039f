/* files.c - the C library's calls on files, on the disk of the running process. */
#include "base/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <mntent.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "tests/cluster/hosts/sim/sim.h"

#define OWN_FILES "/proc/self/fd/"

static int fail(int error)
{
    errno = error;
    return -1;
}

static struct open_file *file_of(int fd)
{
    ASSERT(fd >= 0 && fd < FILES_MAX);
    return &sim.process->files[fd];
}

/* It sets errno. */
static struct inode *find(const char *path)
{
    struct inode *inode = disk_find(sim.process->host, path);
    if (inode == NULL && str_starts(path, OWN_FILES)) {
        return file_of((int)strtol(path + strlen(OWN_FILES), NULL, 10))->inode;
    }
    if (inode == NULL && str_eq(path, "/dev/stdin")) {
        return file_of(STDIN_FILENO)->inode;
    }
    if (inode == NULL) {
        errno = ENOENT;
    }
    return inode;
}

/* --- names --- */

static bool has_folder(const char *path)
{
    return disk_folder_of(sim.process->host, path, &(struct slice){0}) != NULL;
}

static int create(const char *path, bool is_folder)
{
    if (find(path) == NULL) {
        sim_effect();
    }
    if (find(path) != NULL || !has_folder(path)) {
        return fail(has_folder(path) ? EEXIST : ENOENT);
    }
    disk_link(sim.process->host, path, inode_create(is_folder), false);
    return 0;
}

SIMULATE(mkdir, int, const char *path, mode_t mode)
{
    return create(path, true);
}

SIMULATE(mkdtemp, char *, char *path)
{
    (void)snprintf(path + strlen(path) - strlen("XXXXXX"), sizeof("XXXXXX"), "%06x",
                   sim_below(1u << 24));
    return create(path, true) == 0 ? path : NULL;
}

SIMULATE(remove, int, const char *path)
{
    if (find(path) != NULL) {
        sim_effect();
    }
    const struct inode *inode = find(path);
    if (inode == NULL || inode->entries.n > 0) {
        return fail(inode == NULL ? ENOENT : ENOTEMPTY);
    }
    disk_link(sim.process->host, path, NULL, false);
    judge_file(path);
    return 0;
}

SIMULATE(unlink, int, const char *path)
{
    return remove(path);
}

SIMULATE(rmdir, int, const char *path)
{
    return remove(path);
}

SIMULATE(rename, int, const char *from, const char *to)
{
    sim_effect();
    struct inode *inode = find(from);
    if (inode == NULL || !has_folder(to)) {
        return fail(ENOENT);
    }
    if (find(to) != NULL && find(to)->entries.n > 0) {
        return fail(ENOTEMPTY);
    }
    disk_link(sim.process->host, from, NULL, false);
    disk_link(sim.process->host, to, inode, true);
    judge_file(to);
    return 0;
}

SIMULATE(nftw, int, const char *path,
         int (*visit)(const char *, const struct stat *, int, struct FTW *), int n_open, int flags)
{
    const struct inode *inode = find(path);
    if (inode == NULL) {
        return -1;
    }
    STRINGS_EACH (name, inode->is_folder ? file_list(sim.arena, path, NULL) : NULL) {
        if (nftw(files_join(path, *name).text, visit, n_open, flags) != 0) {
            return -1;
        }
    }
    return visit(path, NULL, 0, NULL);
}

static int describe(const struct inode *inode, struct stat *out)
{
    if (inode == NULL) {
        return -1;
    }
    *out = (struct stat){.st_ino = (uintptr_t)inode,
                         .st_mode = inode->is_folder ? S_IFDIR | 0700 : S_IFREG | 0600,
                         .st_size = (off_t)inode->content.len,
                         .st_mtime = inode->changed_s};
    return 0;
}

SIMULATE(stat, int, const char *path, struct stat *out)
{
    return describe(find(path), out);
}

SIMULATE(lstat, int, const char *path, struct stat *out)
{
    return describe(find(path), out);
}

SIMULATE(fstat, int, int fd, struct stat *out)
{
    return describe(file_of(fd)->inode, out);
}

SIMULATE(access, int, const char *path, int mode)
{
    return find(path) != NULL ? 0 : -1;
}

SIMULATE(chmod, int, const char *path, mode_t mode)
{
    return access(path, F_OK);
}

SIMULATE(fchmod, int, int fd, mode_t mode)
{
    return 0;
}

/* Each file system is of an unknown kind, which counts as local. */
SIMULATE(statfs, int, const char *path, struct statfs *out)
{
    *out = (struct statfs){0};
    return find(path) != NULL ? 0 : -1;
}

SIMULATE(statvfs, int, const char *path, struct statvfs *out)
{
    return fail(ENOSYS);
}

SIMULATE(readlink, ssize_t, const char *path, char *out, size_t len)
{
    return fail(EINVAL);
}

SIMULATE(realpath, char *, const char *path, char *out)
{
    return find(path) != NULL ? memcpy(out, path, strlen(path) + 1) : NULL;
}

/* With _FORTIFY_SOURCE, the C library's headers call this in place of realpath. */
char *__realpath_chk(const char *path, char *out, size_t len); /* NOLINT */
SIMULATE(__realpath_chk, char *, const char *path, char *out, size_t len)
{
    return __wrap_realpath(path, out);
}

SIMULATE(getcwd, char *, char *out, size_t len)
{
    return memcpy(out, "/", sizeof("/"));
}

SIMULATE(chdir, int, const char *path)
{
    return 0;
}

/* --- descriptors --- */

static int open_inode(struct inode *inode)
{
    int fd = STDERR_FILENO + 1;
    while (file_of(fd)->inode != NULL) {
        fd++;
    }
    *file_of(fd) = (struct open_file){.inode = inode};
    return fd;
}

SIMULATE(open, int, const char *path, int flags, ...)
{
    if ((flags & O_CREAT) != 0 && create(path, false) != 0 && (flags & O_EXCL) != 0) {
        return -1;
    }
    struct inode *inode = find(path);
    if (inode != NULL && (flags & O_TRUNC) != 0) {
        inode->content = slice_str("");
    }
    return inode != NULL ? open_inode(inode) : -1;
}

SIMULATE(memfd_create, int, const char *name, unsigned flags)
{
    return open_inode(inode_create(false));
}

static void release(const struct process *p, struct open_file *file)
{
    if (file->inode != NULL) {
        file->inode->n_flocks -= file->flock;
        if (file->inode->locker == p) {
            file->inode->locker = NULL;
        }
    }
    *file = (struct open_file){0};
}

void files_close_all(struct process *p, int first)
{
    for (int fd = first; fd < FILES_MAX; fd++) {
        release(p, &p->files[fd]);
    }
}

SIMULATE(close, int, int fd)
{
    release(sim.process, file_of(fd));
    return 0;
}

SIMULATE(pread, ssize_t, int fd, void *out, size_t len, off_t offset)
{
    struct slice content = file_of(fd)->inode->content;
    size_t from = MIN((size_t)offset, content.len);
    len = MIN(len, content.len - from);
    memcpy(out, content.data + from, len);
    return (ssize_t)len;
}

SIMULATE(read, ssize_t, int fd, void *out, size_t len)
{
    ssize_t n = pread(fd, out, len, (off_t)file_of(fd)->offset);
    file_of(fd)->offset += (size_t)n;
    return n;
}

SIMULATE(lseek, off_t, int fd, off_t offset, int whence)
{
    ASSERT(whence != SEEK_CUR);
    offset += whence == SEEK_END ? (off_t)file_of(fd)->inode->content.len : 0;
    file_of(fd)->offset = (size_t)offset;
    return offset >= 0 ? offset : fail(EINVAL);
}

SIMULATE(pwrite, ssize_t, int fd, const void *data, size_t len, off_t offset)
{
    struct inode *inode = file_of(fd)->inode;
    size_t size = MAX(inode->content.len, (size_t)offset + len);
    uint8_t *content = xarena_calloc(sim.arena, size + 1, 1);
    memcpy(content, inode->content.data, inode->content.len);
    memcpy(content + offset, data, len);
    inode->content = slice_of(content, size);
    inode->changed_s = host_clock_s(sim.process->host);
    return (ssize_t)len;
}

SIMULATE(pwritev, ssize_t, int fd, const struct iovec *parts, int n, off_t offset)
{
    return pwrite(fd, parts->iov_base, parts->iov_len, offset);
}

SIMULATE(write, ssize_t, int fd, const void *data, size_t len)
{
    struct open_file *file = file_of(fd);
    if (file->inode == NULL) {
        sim_trace(sim.process->host, "%d prints: %.*s", sim.process->pid, (int)len,
                  (const char *)data);
        return (ssize_t)len;
    }
    file->offset += len;
    return pwrite(fd, data, len, (off_t)(file->offset - len));
}

SIMULATE(ftruncate, int, int fd, off_t size)
{
    ASSERT(size == 0);
    file_of(fd)->inode->content = slice_str("");
    return 0;
}

SIMULATE(fsync, int, int fd)
{
    sim_effect();
    file_of(fd)->inode->synced = file_of(fd)->inode->content;
    sim.process->host->journal = NULL;
    return 0;
}

SIMULATE(flock, int, int fd, int how)
{
    if (fd < 0) {
        return fail(EBADF);
    }
    struct open_file *file = file_of(fd);
    bool excludes = (how & LOCK_EX) != 0;
    while (excludes ? file->inode->n_flocks != 0 : file->inode->n_flocks < 0) {
        if ((how & LOCK_NB) != 0) {
            return fail(EWOULDBLOCK);
        }
        sim_block(50);
    }
    file->flock = excludes ? -1 : 1;
    file->inode->n_flocks += file->flock;
    return 0;
}

SIMULATE(fcntl, int, int fd, int command, ...)
{
    ASSERT(command == F_GETLK || command == F_SETLK);
    va_list rest;
    va_start(rest, command);
    struct flock *lock = va_arg(rest, struct flock *);
    va_end(rest);
    struct inode *inode = file_of(fd)->inode;
    bool is_taken = inode->locker != NULL && inode->locker != sim.process;
    if (command == F_GETLK) {
        *lock = (struct flock){.l_type = is_taken ? F_WRLCK : F_UNLCK,
                               .l_pid = is_taken ? inode->locker->pid : 0};
    } else if (is_taken) {
        return fail(EAGAIN);
    } else {
        inode->locker = sim.process;
    }
    return 0;
}

/* --- streams --- */

SIMULATE(fdopendir, DIR *, int fd)
{
    return (DIR *)file_of(fd);
}

SIMULATE(readdir, struct dirent *, DIR *stream)
{
    static struct dirent entry;
    struct open_file *file = (struct open_file *)stream;
    if (file->offset == file->inode->entries.n) {
        return NULL;
    }
    struct slice name = file->inode->entries.entries[file->offset++].key;
    memcpy(entry.d_name, name.data, name.len + 1);
    return &entry;
}

SIMULATE(closedir, int, DIR *stream)
{
    release(sim.process, (struct open_file *)stream);
    return 0;
}

SIMULATE(fopen, FILE *, const char *path, const char *mode)
{
    ASSERT(mode[0] == 'r');
    const struct inode *inode = find(path);
    return inode != NULL ? fmemopen((void *)(uintptr_t)inode->content.data, inode->content.len, "r")
                         : NULL;
}

SIMULATE(setmntent, FILE *, const char *path, const char *mode)
{
    return fopen(path, mode);
}

static ssize_t write_stream(void *file, const char *data, size_t len)
{
    return write((int)((struct open_file *)file - sim.process->files), data, len);
}

SIMULATE(fdopen, FILE *, int fd, const char *mode)
{
    FILE *stream = fopencookie(file_of(fd), mode, (cookie_io_functions_t){.write = write_stream});
    ASSERT(stream != NULL && setvbuf(stream, NULL, _IONBF, 0) == 0);
    return stream;
}

/* The real one works too, but it copies the text twice. */
SIMULATE(str_read_file, enum err, struct arena *a, const char *path, struct slice *out,
         struct err_ctx *ec)
{
    const struct inode *inode = find(path);
    if (inode == NULL) {
        return REAL(str_read_file)(a, path, out, ec);
    }
    *out = slice_of(str_of_slice(a, inode->content), inode->content.len);
    return OK;
}
