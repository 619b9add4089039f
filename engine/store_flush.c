/* store_flush.c - the store thread's work: one commit after the other.
 *
 * A commit holds whole entries: under the lock the end of the last whole entry, its rows and its
 * counters are taken together (the seal). Records are then read from the tail without the lock,
 * because sealed ones do not change. Only after the commit do they leave the tail, so that every
 * reader finds them in one place or the other.
 *
 * An entry may be applied before the own log holds it, when enough others' logs do. The store must
 * not get ahead of the log all the same: a seal that does waits until the log has caught up.
 */
#include "base/prefetch.h"
#include "base/rare.h"
#include "engine/engine_internal.h"
#include "engine/key_block.h"

static void seal_take(struct engine *e, struct seal *s)
{
    ASSERT(!s->taken);
    lock_write(e);
    s->taken = true;
    s->from = e->tail.head;
    s->to = e->tail.published;
    s->rows = e->rows;
    e->rows = (struct rows){0};
    s->mark = e->mark;
    s->bytes = e->unsealed_bytes;
    e->unsealed_bytes = 0;
    unlock(e);
}

void seal_deinit(struct seal *s)
{
    rows_deinit(&s->rows);
    *s = (struct seal){0};
}

static enum err put(struct engine *e, enum bucket bucket, struct slice key, struct slice value,
                    struct err_ctx *ec)
{
    struct backend *b = e->home->backend;
    return b->ops->put(b, bucket, key, value, (struct slice){0}, false, ec);
}

static enum err put_u64(struct engine *e, enum bucket bucket, const char *key, uint64_t v,
                        struct err_ctx *ec)
{
    uint8_t value[8];
    be64_put(value, v);
    return put(e, bucket, slice_str(key), slice_of(value, sizeof(value)), ec);
}

/* Speed may cost space only in the first half of the quota, so that overwriting the values of a store
 * that fits never fills it. */
static enum record_packing packing_of(struct engine *e)
{
    if (!engine_compresses(e)) {
        return PACK_NONE;
    }
    int64_t size = atomic_load_explicit(&e->db_size_bytes, memory_order_relaxed);
    return size < e->quota_bytes / 2 ? PACK_FAST : PACK_SMALL;
}

static inline enum err write_record(struct engine *e, struct rev rev, bool tombstone,
                                    struct slice kv, struct err_ctx *ec)
{
    struct backend *b = e->home->backend;
    uint8_t key[RECORD_KEY_BYTES_MAX];
    struct slice k = slice_of(key, record_key_encode(key, rev, tombstone));
    uint64_t checksum = 0;
    enum err err = record_append(b, k, kv, packing_of(e), &checksum, ec);
    digest_add(&e->digest_history, rev.main, checksum);
    e->n_written++;
    return err;
}

static enum err write_block(struct engine *e, const struct tail_record *r, struct err_ctx *ec)
{
    struct key_block_reader keys = {0};
    struct bytes record = {0};
    struct kv_view kv = {0};
    struct rev rev = {r->rev.main, r->rev.sub - r->n_packed};
    enum err err = OK;
    key_block_open(&keys, r->kv);
    while (err == OK && key_block_next(&keys, &kv.key)) {
        uint8_t *start = bytes_reserve(&record, kv_encoded_size(&kv));
        rev.sub++;
        err = write_record(e, rev, true, slice_of(start, (size_t)(kv_encode(start, &kv) - start)), ec);
    }
    bytes_deinit(&record);
    key_block_reader_deinit(&keys);
    return err;
}

static enum err write_records(struct engine *e, const struct seal *s, struct err_ctx *ec)
{
    const struct tail_chunk *chunk = NULL;
    for (uint64_t i = s->from; i < s->to; i++) {
        if (chunk == NULL || i % TAIL_CHUNK_RECORDS == 0) {
            lock_read(e); /* the ring of chunks may be growing */
            chunk = e->tail.chunks[(i / TAIL_CHUNK_RECORDS) & (e->tail.cap - 1)];
            unlock(e);
        }
        const struct tail_record *r = &chunk->records[i % TAIL_CHUNK_RECORDS];
        if (i + 1 < s->to && (i + 1) % TAIL_CHUNK_RECORDS != 0) {
            prefetch_bytes(r[1].kv, RECORD_PREFETCH_BYTES);
        }
        enum err err = r->n_packed > 0 ? write_block(e, r, ec)
                                       : write_record(e, r->rev, r->tombstone, buf_slice(r->kv), ec);
        if (err != OK) {
            return err;
        }
    }
    return OK;
}

static enum err write_rows(struct engine *e, const struct rows *rows, struct err_ctx *ec)
{
    struct backend *b = e->home->backend;
    for (size_t i = 0; i < rows->n; i++) {
        const struct row *r = &rows->v[i];
        enum err err = r->value == NULL
                           ? b->ops->del(b, r->bucket, buf_slice(r->key), ec)
                           : put(e, r->bucket, buf_slice(r->key), buf_slice(r->value), ec);
        if (err != OK) {
            return err;
        }
    }
    return OK;
}

/* The counters. They only grow: anything else would be a wrong state made durable. */
static enum err write_mark(struct engine *e, const struct mark *m, struct err_ctx *ec)
{
    ASSERT(m->index >= e->stored.index);
    ASSERT(m->term >= e->stored.term);
    ASSERT(m->revision >= e->stored.revision);
    ASSERT(m->compact_revision >= e->stored.compact_revision);
    enum err err = put_u64(e, BUCKET_META, ROW_CONSISTENT_INDEX, m->index, ec);
    if (err == OK) {
        err = put_u64(e, BUCKET_META, ROW_TERM, m->term, ec);
    }
    if (err == OK) {
        err = put_u64(e, BUCKET_PINTLE, ROW_REVISION, (uint64_t)m->revision, ec);
    }
    if (err == OK) {
        err = format_write(e->home->backend, e->home->backend->ops->savings(e->home->backend), ec);
    }
    if (err == OK && m->witness.index != 0) {
        uint8_t w[24];
        be64_put(w, m->witness.index);
        be64_put(w + 8, m->witness.term);
        be64_put(w + 16, m->witness.chain);
        err = put(e, BUCKET_PINTLE, slice_str(ROW_WITNESS), slice_of(w, sizeof(w)), ec);
    }
    return err;
}

static enum err write_all(struct engine *e, const struct seal *s, const struct compact_step *step,
                          struct err_ctx *ec)
{
    struct backend *b = e->home->backend;
    enum err err = b->ops->begin(b, ec);
    if (err != OK) {
        return err;
    }
    uint64_t n_before = e->n_written;
    err = write_records(e, s, ec);
    if (err == OK) {
        err = write_rows(e, &s->rows, ec);
    }
    if (err == OK) {
        err = compact_write(e, step, ec);
    }
    if (err == OK) {
        err = write_mark(e, &s->mark, ec);
    }
    if (err != OK) {
        b->ops->abort(b);
        return err;
    }
    size_t added_bytes = saved_scan_bytes(e->n_written - n_before, s->bytes);
    saved_index_note_commit(e, b->ops->next_fingerprint(b), added_bytes, step->removals, step->n_removals);
    uint64_t before = now_ns(e);
    err = b->ops->commit(b, ec);
    if (err == OK) {
        observe_ns(e, e->metrics.commit, before);
    }
    return err;
}

static void note_db_size(struct engine *e)
{
    struct backend *b = e->home->backend;
    atomic_store_explicit(&e->db_size_bytes, backend_db_size(b->ops->stats(b)), memory_order_relaxed);
}

static void committed(struct engine *e, const struct seal *s)
{
    struct tail_dropped dropped;
    lock_write(e);
    tail_drop(&e->tail, s->to, &dropped);
    unlock(e);
    tail_free_dropped(&dropped);
    atomic_fetch_sub_explicit(&e->pending_bytes, s->bytes, memory_order_relaxed);
    note_db_size(e);
    uint64_t index_before = e->stored.index;
    e->stored = s->mark;
    if (e->events != NULL && e->events->stored != NULL && !atomic_load(&e->holds_log)) {
        e->events->stored(e->events_arg, e->stored.index, index_before);
    }
}

/* Free what engine_adopt left behind: a long index and a map of gigabytes take their time. */
static void bury(struct engine *e)
{
    lock_write(e);
    struct engine *dead = e->replaced;
    e->replaced = NULL;
    unlock(e);
    engine_close(&dead);
}

/* Of compactions that follow one another closely, so many begin in one call: as many syncs. */
#define PASSES_PER_FLUSH THRESHOLD(8u, 2u)

static enum err flush_once(struct engine *e, bool force, struct err_ctx *ec)
{
    struct seal *s = &e->seal;
    if (!s->taken) {
        seal_take(e, s);
    }
    if (s->mark.index > atomic_load(&e->durable_index)) {
        RARE("a commit waits for the log");
        return err_set(ec, ERR_BUSY, "the log does not hold all that was applied yet");
    }
    struct compact_step step = {0};
    enum err err = compact_scan(e, &step, ec);
    bool anything = s->bytes > 0 || s->mark.index > e->stored.index || step.n_removals > 0 || step.finished;
    if (err == OK && (anything || force)) {
        err = write_all(e, s, &step, ec);
        if (err == OK) {
            committed(e, s);
            compact_done(e, &step);
            digest_publish(e);
        }
    }
    seal_deinit(s);
    return err;
}

enum err engine_flush(struct engine *e, bool force, bool *more, struct err_ctx *ec)
{
    *more = false;
    bury(e);
    if (e->store_failed) {
        return err_set(ec, ERR_IO, "the store failed before");
    }
    enum err err = flush_once(e, force, ec);
    /* A compaction that the commit made durable begins now: on a member where nobody waits for it no
     * later than on one where somebody does. */
    for (unsigned i = 0; i < PASSES_PER_FLUSH && err == OK && compact_due(e); i++) {
        RARE_IF(i + 1 == PASSES_PER_FLUSH, "a flush begins as many passes as it may");
        err = flush_once(e, false, ec);
    }
    *more = err == OK && compact_more(e);
    bool waits = e->seal.taken; /* for the log */
    if (err != OK && !waits) {
        e->store_failed = true;
        err = err_wrap(ec, err == ERR_BUSY ? ERR_LIMIT : err, "store");
        if (e->events != NULL && e->events->failed != NULL) {
            e->events->failed(e->events_arg, err, ec);
        }
    }
    return err;
}

static void note_defrag(struct engine *e, bool is_running)
{
    e->is_defragmenting = is_running;
    e->is_copy_placed = false;
    if (e->metrics.defrag_inflight != NULL) {
        gauge_set(e->metrics.defrag_inflight, is_running);
    }
}

void engine_set_compression(struct engine *e, bool compresses)
{
    atomic_store(&e->compresses, compresses);
}

bool engine_compresses(const struct engine *e)
{
    return atomic_load_explicit(&e->compresses, memory_order_relaxed);
}

bool engine_keeps_compression(const struct engine *e)
{
    return engine_compresses(e) || engine_backend_stats(e).saved_bytes > 0;
}

bool engine_defrag_is_placed(const struct engine *e)
{
    return e->is_copy_placed;
}

void engine_defrag_cancel(struct engine *e)
{
    struct backend *b = e->home->backend;
    b->ops->defrag_cancel(b);
    note_defrag(e, false);
}

enum err engine_defrag_step(struct engine *e, size_t step_bytes, int64_t plain_bytes_max, bool *done,
                            struct err_ctx *ec)
{
    *done = true;
    if (e->store_failed) {
        engine_defrag_cancel(e);
        return err_set(ec, ERR_IO, "the store failed before");
    }
    if (!e->is_defragmenting) {
        e->defrag_began_ns = now_ns(e);
        note_defrag(e, true);
    }
    struct backend *b = e->home->backend;
    uint64_t fingerprint = b->ops->stats(b).fingerprint;
    struct copy_goal goal = {plain_bytes_max > 0 ? FORM_PLAIN : FORM_UNCHANGED, plain_bytes_max};
    if (atomic_load(&e->compresses)) {
        goal = (struct copy_goal){.form = FORM_COMPRESSED};
    }
    enum err err = b->ops->defrag_step(b, step_bytes, goal, done, ec);
    if (b->ops->stats(b).fingerprint != fingerprint) { /* the new file numbers its commits afresh */
        e->is_copy_placed = true;
        saved_index_note_commit(e, b->ops->stats(b).fingerprint, 0, NULL, 0);
    }
    note_db_size(e);
    if (err != OK) {
        *done = true;
        engine_defrag_cancel(e);
        return store_report(e, err_wrap(ec, err, "defragment"), ec);
    }
    if (*done) {
        observe_ns(e, e->metrics.defrag, e->defrag_began_ns);
        note_defrag(e, false);
    }
    return OK;
}
