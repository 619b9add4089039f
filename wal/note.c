/* note.c - see note.h. */
#include "wal/note.h"

#include <stdlib.h>

#include "base/hash.h"
#include "wal/wal_internal.h"

#define NUMBER_BYTES sizeof(uint64_t)

size_t wal_note_encode(const uint64_t *numbers, size_t n, uint8_t out[WAL_NOTE_BYTES_MAX])
{
    for (size_t i = 0; i < n; i++) {
        wal_put_u64(out + i * NUMBER_BYTES, numbers[i]);
    }
    wal_put_u64(out + n * NUMBER_BYTES, hash64(out, n * NUMBER_BYTES));
    return (n + 1) * NUMBER_BYTES;
}

enum err wal_note_read(struct vfs *vfs, const char *dir, const char *name, uint64_t *numbers,
                       size_t n, struct err_ctx *ec)
{
    char *path = wal_path(dir, name);
    struct vfs_file *file = NULL;
    enum err e = vfs->ops->open(vfs, path, VFS_READ, &file, ec);
    free(path);
    if (e != OK) {
        return e;
    }
    uint8_t row[WAL_NOTE_BYTES_MAX];
    size_t bytes = n * NUMBER_BYTES;
    size_t got = 0;
    e = file->ops->pread(file, row, bytes + NUMBER_BYTES, 0, &got, ec);
    file->ops->close(file);
    if (e != OK) {
        return e;
    }
    if (got != bytes + NUMBER_BYTES || wal_get_u64(row + bytes) != hash64(row, bytes)) {
        return err_set(ec, ERR_CORRUPT, "%s/%s: checksum mismatch", dir, name);
    }
    for (size_t i = 0; i < n; i++) {
        numbers[i] = wal_get_u64(row + i * NUMBER_BYTES);
    }
    return OK;
}

enum err wal_note_write(struct vfs *vfs, const char *dir, const char *name, const uint64_t *numbers,
                        size_t n, struct err_ctx *ec)
{
    uint8_t row[WAL_NOTE_BYTES_MAX];
    size_t bytes = wal_note_encode(numbers, n, row);
    char *path = wal_path(dir, name);
    enum err e = vfs_write_file(vfs, path, slice_of(row, bytes), ec);
    free(path);
    return e;
}

enum err wal_note_remove(struct vfs *vfs, const char *dir, const char *name, struct err_ctx *ec)
{
    char *path = wal_path(dir, name);
    struct vfs_stat st;
    enum err e = vfs->ops->stat(vfs, path, &st, ec);
    if (e == OK) {
        e = vfs->ops->unlink(vfs, path, ec);
    }
    if (e == OK) {
        e = vfs->ops->sync_dir(vfs, dir, ec);
    }
    free(path);
    return e == ERR_NOT_FOUND ? OK : e;
}
