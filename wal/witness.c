/* witness.c - the files WITNESS and LOSS; see repair.h.
 *
 * Each is a row of 64-bit numbers followed by their hash, and fits one sector.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "wal/repair.h"
#include "wal/wal_internal.h"

#define WITNESS_NAME "WITNESS"
#define LOSS_NAME "LOSS"
#define NUMBER_BYTES sizeof(uint64_t)
#define WITNESS_NUMBERS 13u
#define ROW_BYTES_MAX ((WITNESS_NUMBERS + 1u) * NUMBER_BYTES)

static_assert(sizeof(struct wal_witness) == WITNESS_NUMBERS * NUMBER_BYTES,
              "the file holds the fields in their order");

/* Returns the length. */
static size_t encode_row(const uint64_t *numbers, size_t n, uint8_t out[ROW_BYTES_MAX])
{
    for (size_t i = 0; i < n; i++) {
        wal_put_u64(out + i * NUMBER_BYTES, numbers[i]);
    }
    wal_put_u64(out + n * NUMBER_BYTES, hash64(out, n * NUMBER_BYTES));
    return (n + 1) * NUMBER_BYTES;
}

static enum err read_row(struct vfs *vfs, const char *dir, const char *name, uint64_t *numbers,
                         size_t n, struct err_ctx *ec)
{
    char *path = wal_path(dir, name);
    struct vfs_file *file = NULL;
    enum err e = vfs->ops->open(vfs, path, VFS_READ, &file, ec);
    free(path);
    if (e != OK) {
        return e;
    }
    uint8_t row[ROW_BYTES_MAX];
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

static enum err remove_row(struct vfs *vfs, const char *dir, const char *name, struct err_ctx *ec)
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

/* ---- the witness ---- */

enum err wal_witness_read(struct vfs *vfs, const char *dir, struct wal_witness *out,
                          struct err_ctx *ec)
{
    uint64_t numbers[WITNESS_NUMBERS] = {0};
    enum err e = read_row(vfs, dir, WITNESS_NAME, numbers, WITNESS_NUMBERS, ec);
    memcpy(out, numbers, sizeof(*out));
    return e == ERR_NOT_FOUND || e == ERR_CORRUPT ? OK : e;
}

enum err wal_witness_write(struct wal *w, const struct wal_witness *witness, struct err_ctx *ec)
{
    if (w->witness == NULL) {
        return OK;
    }
    uint64_t numbers[WITNESS_NUMBERS];
    uint8_t row[ROW_BYTES_MAX];
    memcpy(numbers, witness, sizeof(numbers));
    struct iovec iov = {row, encode_row(numbers, WITNESS_NUMBERS, row)};
    return w->witness->ops->pwritev(w->witness, &iov, 1, 0, ec);
}

enum err wal_witness_remove(struct wal *w, struct err_ctx *ec)
{
    return remove_row(w->vfs, w->dir, WITNESS_NAME, ec);
}

struct wal_witness wal_witness_of(const struct wal *w, uint64_t bytes)
{
    return (struct wal_witness){
        .id = w->id,
        .stamp = w->stamp,
        .sequence = w->segments[w->n_segments - 1].sequence,
        .chain_start = w->chain_start,
        .begin = w->offset,
        .end = w->offset + bytes,
        .chain = w->chain,
        .before = {w->last.index, w->last.term, w->hard_state},
    };
}

static bool is_of(const struct wal_witness *witness, const struct wal *w)
{
    return witness->id.cluster_id == w->id.cluster_id && witness->id.member_id == w->id.member_id;
}

enum err wal_witness_check(const struct wal *w, struct err_ctx *ec)
{
    struct wal_witness seen;
    enum err e = wal_witness_read(w->vfs, w->dir, &seen, ec);
    if (e != OK || !is_of(&seen, w)) {
        return e;
    }
    uint64_t sequence = w->segments[w->n_segments - 1].sequence;
    if (seen.sequence > sequence) {
        return err_set(ec, ERR_CORRUPT, "segment %" PRIu64 " is missing", seen.sequence);
    }
    if (seen.sequence == sequence && seen.end > w->offset) {
        return err_set(ec, ERR_CORRUPT,
                       "%016" PRIx64 ".seg: byte %" PRIu64
                       ": unreadable, but the log was durable up to byte %" PRIu64,
                       sequence, w->offset, seen.end);
    }
    return OK;
}

enum err wal_witness_begin(struct wal *w, uint64_t stamp, struct err_ctx *ec)
{
    if (w->no_sync) {
        return wal_witness_remove(w, ec);
    }
    w->stamp = stamp;
    struct wal_witness witness = wal_witness_of(w, 0);
    char *path = wal_path(w->dir, WITNESS_NAME);
    enum err e = w->vfs->ops->open(w->vfs, path, VFS_CREATE, &w->witness, ec);
    free(path);
    return e == OK ? wal_witness_write(w, &witness, ec) : e;
}

enum err wal_witness_owner(struct vfs *vfs, const char *dir, struct wal_identity *id,
                           uint64_t *stamp, struct err_ctx *ec)
{
    struct wal_witness witness;
    enum err e = wal_witness_read(vfs, dir, &witness, ec);
    if (e != OK || witness.sequence == 0) {
        return e != OK ? e : ERR_NOT_FOUND;
    }
    *id = witness.id;
    *stamp = witness.stamp;
    return OK;
}

/* ---- the note of a loss ---- */

enum err wal_loss_write(const struct wal_config *cfg, const struct wal_end *end, struct err_ctx *ec)
{
    if (end->index == 0) {
        return remove_row(cfg->vfs, cfg->dir, LOSS_NAME, ec);
    }
    const uint64_t numbers[] = {end->index, end->term};
    uint8_t row[ROW_BYTES_MAX];
    size_t bytes = encode_row(numbers, ARRAY_LEN(numbers), row);
    char *path = wal_path(cfg->dir, LOSS_NAME);
    enum err e = vfs_write_file(cfg->vfs, path, slice_of(row, bytes), ec);
    free(path);
    return e;
}

enum err wal_loss_read(const struct wal_config *cfg, struct wal_end *out, struct err_ctx *ec)
{
    uint64_t numbers[2] = {0};
    enum err e = read_row(cfg->vfs, cfg->dir, LOSS_NAME, numbers, ARRAY_LEN(numbers), ec);
    *out = (struct wal_end){.index = numbers[0], .term = numbers[1]};
    return e == ERR_NOT_FOUND ? OK : e;
}
