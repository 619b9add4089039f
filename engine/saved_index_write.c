/* saved_index_write.c - writing a saved index, and keeping it up to date. See saved_index.h.
 *
 * A new file is written in steps between the commits, by a walk over the index, which changes
 * meanwhile. The file is for the revision that the store had when the walk began, so later versions
 * are left out, and so are those whose records a compaction has already deleted. Records that are
 * deleted during the walk go into the file's list of deletions. That list may name a record that
 * the walk has left out, which does no harm.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/rare.h"
#include "base/wire.h"
#include "engine/engine_internal.h"

#define BLOCK_BYTES THRESHOLD(1u << 20, 128u) /* about this much is written in one step */
#define WALK_VERSIONS THRESHOLD(512u, 3u)     /* versions visited under one hold of the lock */
#define WALKS_PER_STEP THRESHOLD(256u, 4u)
/* A new file is due only when the bytes committed since the last one exceed its expected size by
 * this factor. The log and the store have each written those bytes, so saving the index adds at
 * most a twentieth to the member's writes, or for tiny records a tenth of SAVED_RECORD_BYTES_MIN. */
#define UNSAVED_PER_FILE_BYTE THRESHOLD(10u, 2u)
/* A new file is also not due before the bytes committed since the last one are 1/32 of the store.
 * That limits the cost of walking the index, which comes to about 3 % of the CPU time of the writes
 * if values are large. */
#define UNSAVED_PARTS 32u
/* An existing file is not replaced before this much has been committed since, because a start reads
 * that in a moment. */
#define UNSAVED_BYTES_MIN THRESHOLD(UINT64_C(32) << 20, 0u)
/* The estimated size of a version in the file, not counting half of its key. It is used until there
 * is a file to measure. */
#define VERSION_BYTES_GUESS 16u
#define SPARE_BYTES (64u << 20) /* a new file is begun only if this much disk stays free */
/* an idle store saves the scrub's position this many times in a pass */
#define SCRUB_PARTS 16u
/* the most that a version takes, without its key */
#define VERSION_BYTES_MAX (8u * WIRE_VARINT_MAX)

void saved_index_init(struct saved_index *s, const struct engine_config *cfg)
{
    if (cfg->saved_index_dir != NULL) {
        s->vfs = cfg->vfs;
        s->dir = xstrdup(cfg->saved_index_dir);
        s->path = xasprintf("%s/" SAVED_INDEX_NAME, s->dir);
        s->next_path = xasprintf("%s.new", s->path);
        s->no_sync = cfg->no_sync;
    }
}

static void close_file(struct saved_file *f)
{
    if (f->file != NULL) {
        f->file->ops->close(f->file);
    }
    *f = (struct saved_file){0};
}

static void end_walk(struct saved_index *s)
{
    index_walk_deinit(&s->walk);
    bytes_deinit(&s->block);
    bytes_deinit(&s->last_key);
    bytes_deinit(&s->deletions);
    s->last_deleted = 0;
}

static void give_up_next(struct saved_index *s)
{
    if (s->next.file != NULL) {
        /* If this fails, the next attempt overwrites the file. */
        (void)s->vfs->ops->unlink(s->vfs, s->next_path, NULL);
    }
    close_file(&s->next);
    end_walk(s);
}

void saved_index_reset(struct saved_index *s, uint64_t store_bytes)
{
    give_up_next(s);
    close_file(&s->current);
    s->current.head.unsaved_bytes = store_bytes;
}

void saved_index_deinit(struct saved_index *s)
{
    saved_index_reset(s, 0);
    free(s->dir);
    free(s->path);
    free(s->next_path);
}

void engine_drop_saved_index(struct engine *e)
{
    struct saved_index *s = &e->saved;
    if (s->vfs != NULL) {
        saved_index_reset(s, 0);
        /* If this fails, no harm is done: no later commit matches any of the file's heads. */
        (void)s->vfs->ops->unlink(s->vfs, s->path, NULL);
    }
}

void engine_distrust_index(struct engine *e)
{
    struct saved_index *s = &e->saved;
    atomic_store(&s->is_distrusted, true);
    if (s->vfs != NULL) {
        (void)s->vfs->ops->unlink(s->vfs, s->path,
                                  NULL); /* if this fails, the next commit makes the file useless */
    }
}

/* --- writes --- */

static enum err write_block(struct saved_file *f, struct saved_part *part, struct slice block,
                            struct err_ctx *ec)
{
    uint32_t len = (uint32_t)block.len;
    const struct iovec pieces[] = {{&len, sizeof(len)}, {(void *)(uintptr_t)block.data, len}};
    uint64_t at = part->end;
    saved_part_add(part, block);
    return f->file->ops->pwritev(f->file, pieces, ARRAY_LEN(pieces), at, ec);
}

/* Complete f->head with the digest and the scrub's position, and write it to the place f->slot. The
 * caller has set its fingerprint. */
static enum err write_head(struct engine *e, struct saved_file *f, struct err_ctx *ec)
{
    struct saved_head *head = &f->head;
    const struct digest_history *digest = &e->digest_history;
    head->magic = SAVED_INDEX_MAGIC;
    head->digest_points = digest->appended;
    head->digest_last = digest->last;
    head->digest_removed = digest->removed;
    head->digest_removing = digest->removing;
    head->digest_partial = digest->partial;
    lock_read(e);
    head->last_gap = e->last_gap;
    head->scrub = e->scrub_pass;
    unlock(e);
    head->checksum = saved_head_checksum(head);
    const struct iovec piece = {head, sizeof(*head)};
    return f->file->ops->pwritev(f->file, &piece, 1, (uint64_t)f->slot * SAVED_HEAD_BYTES, ec);
}

/* Start writing the file to the disk, without waiting for it. The sync of the store's commit
 * usually makes a head durable too. If a power cut loses it, the next start scans the store. */
static void start_writeback(const struct saved_index *s, struct vfs_file *file)
{
    if (!s->no_sync && file->ops->start_writeback != NULL) {
        file->ops->start_writeback(file);
    }
}

static enum err sync_file(const struct saved_index *s, struct vfs_file *file, struct err_ctx *ec)
{
    return s->no_sync ? OK : file->ops->datasync(file, ec);
}

/* --- following the commits --- */

/* Append to `block` the removals that concern a file whose versions go up to `revision`. Later
 * records are not in that file. Returns how many were appended. */
static size_t add_deletions(struct bytes *block, int64_t *last_main, int64_t revision,
                            const struct removal *removals, size_t n)
{
    size_t n_added = 0;
    for (const struct removal *r = removals; r < removals + n && r->main <= revision; r++) {
        if (!r->stays) {
            uint8_t *p = bytes_reserve(block, (size_t)2 * WIRE_VARINT_MAX);
            p = wire_put_varint(p, (uint64_t)(r->main - *last_main));
            block->len = (size_t)(wire_put_varint(p, r->sub) - block->data);
            *last_main = r->main;
            n_added++;
        }
    }
    return n_added;
}

static enum err update_current(struct engine *e, uint64_t fingerprint,
                               const struct removal *removals, size_t n)
{
    struct saved_index *s = &e->saved;
    struct saved_file *f = &s->current;
    struct bytes block = {0};
    int64_t last_main = 0;
    size_t n_added = n == 0 ? 0 : add_deletions(&block, &last_main, f->head.revision, removals, n);
    f->head.unsaved_bytes += n_added * SAVED_DELETION_BYTES;
    enum err err =
        n_added > 0 ? write_block(f, &f->head.deletions, bytes_slice(&block), &s->why) : OK;
    bytes_deinit(&block);
    if (err != OK) {
        return err;
    }
    f->head.fingerprint = fingerprint;
    f->slot = (f->slot + 1) % SAVED_HEADS;
    err = write_head(e, f, &s->why);
    if (err == OK && n_added > 0) {
        /* The file has grown, and its new length becomes durable only with a sync. */
        return sync_file(s, f->file, &s->why);
    }
    start_writeback(s, f->file);
    return err;
}

void saved_index_note_commit(struct engine *e, uint64_t fingerprint, size_t added_bytes,
                             const struct removal *removals, size_t n_removals)
{
    struct saved_index *s = &e->saved;
    s->current.head.unsaved_bytes += added_bytes;
    if (s->next.file != NULL) {
        s->next.head.unsaved_bytes += added_bytes;
    }
    if (s->next.file != NULL && n_removals > 0) {
        RARE("a compaction goes on while the index is saved");
        (void)add_deletions(&s->deletions, &s->last_deleted, s->next.head.revision, removals,
                            n_removals);
    }
    if (s->current.file == NULL || atomic_load(&s->is_distrusted)) {
        return;
    }
    s->failure = update_current(e, fingerprint, removals, n_removals);
    if (s->failure != OK) {
        engine_drop_saved_index(e);
    }
}

void engine_save_scrub(struct engine *e)
{
    struct saved_file *f = &e->saved.current;
    if (f->file == NULL || e->store_failed) {
        return;
    }
    lock_read(e);
    uint64_t n_left = e->scrub_pass.n_records_left;
    uint64_t n_far = e->totals.n_records / SCRUB_PARTS;
    unlock(e);
    uint64_t n_saved = f->head.scrub.n_records_left;
    if (MAX(n_left, n_saved) - MIN(n_left, n_saved) > n_far && write_head(e, f, NULL) == OK) {
        /* A failed write is ignored, because the next commit writes a head again. */
        start_writeback(&e->saved, f->file);
    }
}

/* --- a new file --- */

static uint64_t expected_bytes(struct engine *e, uint64_t n_records)
{
    const struct saved_head *head = &e->saved.current.head;
    if (head->n_versions > 0) {
        return ((head->versions.end - SAVED_BLOCKS_AT) / head->n_versions + 1) * n_records;
    }
    lock_read(e);
    uint64_t key_bytes = (uint64_t)index_live_key_bytes(e->index);
    unlock(e);
    return VERSION_BYTES_GUESS * n_records + key_bytes / 2;
}

static void add_version(void *arg, struct slice key, const struct key_version *v,
                        int64_t removed_at)
{
    struct engine *e = arg;
    struct saved_index *s = &e->saved;
    if (v->mod.main > s->next.head.revision || compact_has_deleted(e, v->mod, removed_at)) {
        return;
    }
    size_t n_shared = 0;
    while (n_shared < MIN(key.len, s->last_key.len) &&
           key.data[n_shared] == s->last_key.data[n_shared]) {
        n_shared++;
    }
    size_t n_own = key.len - n_shared;
    uint8_t *p = bytes_reserve(&s->block, n_own + VERSION_BYTES_MAX);
    p = wire_put_varint(wire_put_varint(p, n_shared), n_own);
    s->last_key.len = n_shared;
    if (n_own > 0) {
        p = mempcpy(p, key.data + n_shared, n_own);
        bytes_add(&s->last_key, key.data + n_shared, n_own);
    }
    p = wire_put_varint(p, (uint64_t)v->mod.main);
    p = wire_put_varint(p, (uint64_t)v->mod.sub * 2 + v->tombstone);
    if (!v->tombstone) {
        p = wire_put_varint(p, v->kv_bytes);
        p = wire_put_varint(p, (uint64_t)v->mod.main - (uint64_t)v->create_revision);
        p = wire_put_varint(p, (uint64_t)v->version);
        p = wire_put_varint(p, (uint64_t)v->lease);
    }
    s->block.len = (size_t)(p - s->block.data);
    s->next.head.n_versions++;
}

static enum err begin_if_due(struct engine *e, struct err_ctx *ec)
{
    struct saved_index *s = &e->saved;
    struct backend_stats store = engine_backend_stats(e);
    if (store.file_bytes < SAVED_INDEX_STORE_BYTES_MIN) {
        if (s->current.file != NULL) {
            engine_drop_saved_index(e);
        }
        return OK;
    }
    uint64_t file_bytes = expected_bytes(e, store.n_records);
    uint64_t least_bytes = MAX((uint64_t)store.in_use_bytes / UNSAVED_PARTS,
                               s->current.file != NULL ? UNSAVED_BYTES_MIN : 0);
    if (s->current.head.unsaved_bytes <= MAX(file_bytes * UNSAVED_PER_FILE_BYTE, least_bytes)) {
        return OK;
    }
    s->next.head.revision = e->stored.revision;
    s->next.head.versions.end = SAVED_BLOCKS_AT;
    s->walk = (struct index_walk){.visit = add_version, .arg = e};
    enum err err = s->vfs->ops->open(s->vfs, s->next_path, VFS_CREATE, &s->next.file, ec);
    uint64_t free_bytes = 0;
    if (err == OK) {
        err = s->vfs->ops->free_bytes(s->vfs, s->dir, &free_bytes, ec);
    }
    if (err == OK && free_bytes < 2 * file_bytes + SPARE_BYTES) {
        return err_set(ec, ERR_NO_DISK, "the disk is nearly full");
    }
    return err == OK ? s->next.file->ops->truncate(s->next.file, 0, ec) : err;
}

/* After the versions, write the deletions and the heads of the new file, and sync it. All three
 * heads are written now, for the same commit, so that later heads overwrite allocated blocks and
 * need no sync of the file's metadata. */
static enum err write_rest(struct engine *e, struct err_ctx *ec)
{
    struct saved_index *s = &e->saved;
    struct saved_file *f = &s->next;
    f->head.fingerprint = engine_backend_stats(e).fingerprint;
    f->head.deletions.end = f->head.versions.end;
    enum err err = OK;
    if (s->deletions.len > 0) {
        err = write_block(f, &f->head.deletions, bytes_slice(&s->deletions), ec);
    }
    for (unsigned n_left = SAVED_HEADS; err == OK && n_left > 0; n_left--) {
        /* Go downwards, so that f->slot ends at 0, which is the head that a start would pick. */
        f->slot = n_left - 1;
        err = write_head(e, f, ec);
    }
    return err == OK ? sync_file(s, f->file, ec) : err;
}

static enum err finish(struct engine *e, struct err_ctx *ec)
{
    struct saved_index *s = &e->saved;
    enum err err = write_rest(e, ec);
    if (err != OK) {
        return err;
    }
    /* The new file has heads only for the store's last commit. Sync the store, so that a power cut
     * cannot take it back to the commit before. */
    struct backend *b = e->home->backend;
    err = b->ops->sync(b, ec);
    if (err == OK) {
        err = s->vfs->ops->rename(s->vfs, s->next_path, s->path, ec);
    }
    if (err != OK) {
        return err;
    }
    close_file(&s->current);
    s->current = s->next;
    s->next = (struct saved_file){0};
    end_walk(s);
    /* engine_distrust_index may have deleted the old file just before the rename, so delete the new
     * one too. */
    if (atomic_load(&s->is_distrusted)) {
        engine_drop_saved_index(e);
        return OK;
    }
    return s->no_sync ? OK : s->vfs->ops->sync_dir(s->vfs, s->dir, ec);
}

static enum err write_step(struct engine *e, struct err_ctx *ec)
{
    struct saved_index *s = &e->saved;
    bool has_more = true;
    bytes_reset(&s->block);
    for (unsigned i = 0; has_more && i < WALKS_PER_STEP && s->block.len < BLOCK_BYTES; i++) {
        lock_read(e);
        has_more = index_walk_step(e->index, &s->walk, WALK_VERSIONS);
        unlock(e);
    }
    enum err err = OK;
    if (s->block.len > 0) {
        err = write_block(&s->next, &s->next.head.versions, bytes_slice(&s->block), ec);
        /* Write back each block at once, because one large sync at the end would delay the log's
         * syncs. */
        start_writeback(s, s->next.file);
    }
    return err == OK && !has_more ? finish(e, ec) : err;
}

enum err engine_save_index(struct engine *e, struct err_ctx *ec)
{
    struct saved_index *s = &e->saved;
    enum err err = s->failure;
    s->failure = OK;
    if (err != OK) {
        return err_set(ec, err, "%s", s->why.text);
    }
    if (s->vfs == NULL || e->store_failed || atomic_load(&s->is_distrusted)) {
        give_up_next(s);
        return OK;
    }
    if (s->next.file == NULL) {
        err = begin_if_due(e, ec);
    }
    if (err == OK && s->next.file != NULL) {
        err = write_step(e, ec);
    }
    if (err != OK) {
        give_up_next(s);
        /* Do not retry at once, but only when as much has been committed as would make a new file
         * due. */
        s->current.head.unsaved_bytes = 0;
    }
    return err;
}

bool engine_is_saving_index(const struct engine *e)
{
    return e->saved.next.file != NULL;
}
