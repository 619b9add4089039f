/* write_lmdb.c - writes a store file out as Pintle's store.mdb; see store_file.h.
 *
 * The small buckets are written first, and an engine is opened on them to verify their rows. The
 * records follow through the bulk loader (lmdb_load.h). They are verified one by one, so no index
 * of the keys is ever built in memory.
 */
#include <inttypes.h>

#include "base/files.h"
#include "engine/engine_internal.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/lmdb_load.h"
#include "recovery/migrate/store_file.h"

#define TRANSACTION_BYTES (2u << 20)
/* The highest revision that a bump may reach. A revision beyond INT64_MAX would abort the server;
 * from here, a million writes a second take 140,000 years to get there. */
#define RAISED_REVISION_MAX (INT64_C(1) << 62)

struct copy {
    struct backend *to;
    size_t n_bytes; /* in the open transaction */
};

static enum err append_row(void *arg, enum bucket bucket, struct slice key, struct slice value,
                           struct err_ctx *ec)
{
    struct copy *c = arg;
    uint8_t sum[RECORD_SUM_BYTES] = {0};
    if (bucket == BUCKET_KEY) {
        record_sum_encode(sum, key, value);
    }
    enum err e = c->to->ops->put(c->to, bucket, key, value,
                                 slice_of(sum, bucket == BUCKET_KEY ? sizeof(sum) : 0), true, ec);
    c->n_bytes += key.len + value.len;
    if (e != OK || c->n_bytes < TRANSACTION_BYTES) {
        return e;
    }
    c->n_bytes = 0;
    e = c->to->ops->commit(c->to, ec);
    return e == OK ? c->to->ops->begin(c->to, ec) : e;
}

struct loading {
    const struct store_file *file;
    struct lmdb_loader *loader;
};

static enum err append_record(void *arg, enum bucket bucket, struct slice key, struct slice value,
                              struct err_ctx *ec)
{
    const struct loading *l = arg;
    struct kv_view record;
    if (bucket != BUCKET_KEY) {
        return OK;
    }
    if (l->file->keeps != NULL &&
        (value.len == 0 ||
         (kv_decode(value, &record) == OK && !l->file->keeps(l->file->keeps_arg, &record)))) {
        return OK;
    }
    enum err e = lmdb_load_record(l->loader, key, value);
    int64_t bytes_max = l->file->copy_bytes_max;
    if (e == OK && bytes_max != 0 && lmdb_load_bytes(l->loader) >= bytes_max) {
        return err_set(ec, ERR_NO_SPACE, "the copy has outgrown its limit");
    }
    return e;
}

/* A store's revision is that of its last record, which `keeps` may have filtered out. So an empty
 * record is appended at that revision. */
static enum err keep_revision(const struct loading *l)
{
    uint8_t key[RECORD_KEY_BYTES_MAX];
    size_t n = record_key_encode(key, (struct rev){l->file->revision, INDEX_SUB_MAX}, false);
    return lmdb_load_record(l->loader, slice_of(key, n), slice_of("", 0));
}

static enum err write_small_buckets(struct store_file *file, const char *dir, struct err_ctx *ec)
{
    struct copy c = {0};
    enum err e = backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &c.to, ec);
    if (e != OK) {
        return e;
    }
    e = c.to->ops->begin(c.to, ec);
    for (size_t i = 0; e == OK && i < file->head.n; i++) {
        const struct head_row *row = &file->head.rows[i];
        e = append_row(&c, row->bucket, buf_slice(row->key), buf_slice(row->value), ec);
    }
    unsigned others = BUCKETS_OF_ETCD & ~(BUCKETS_OF_HEAD | BUCKET_BIT(BUCKET_KEY));
    e = e == OK ? store_file_walk(file, others, append_row, &c, ec) : e;
    e = e == OK ? c.to->ops->commit(c.to, ec) : e;
    if (e != OK) {
        c.to->ops->close(&c.to);
        return e;
    }
    struct engine *engine = NULL;
    struct engine_config config = {.backend = c.to, .quota_bytes = INT64_MAX};
    e = engine_open(&config, &engine, ec);
    engine_close(&engine);
    return e;
}

/* Bumps the revision with an empty record and a scheduled compaction. They are exactly what etcdutl
 * writes, so that the store has the same hash as one that etcdutl has restored. */
static enum err raise_revision(struct store_file *file, struct copy *c, uint64_t bump,
                               struct err_ctx *ec)
{
    static const char *const compactions[] = {ROW_SCHEDULED_COMPACT, ROW_FINISHED_COMPACT};
    for (size_t i = 0; i < ARRAY_LEN(compactions); i++) {
        int64_t compacted = (int64_t)store_head_number(&file->head, BUCKET_META, compactions[i]);
        file->revision = compacted > file->revision ? compacted : file->revision;
    }
    struct rev raised = {0};
    if (__builtin_add_overflow(file->revision, bump, &raised.main) ||
        raised.main > RAISED_REVISION_MAX) {
        return err_set(ec, ERR_INVALID,
                       "revision %" PRId64 " cannot be raised by %" PRIu64
                       ": later writes need room, so the result may be at most %" PRId64,
                       file->revision, bump, RAISED_REVISION_MAX);
    }
    uint8_t encoded[RECORD_KEY_BYTES_MAX];
    struct slice key = slice_of(encoded, record_key_encode(encoded, raised, false));
    enum err e = append_row(c, BUCKET_KEY, key, slice_of("", 0), ec);
    return e == OK ? c->to->ops->put(c->to, BUCKET_META, slice_str(ROW_SCHEDULED_COMPACT), key,
                                     (struct slice){0}, false, ec)
                   : e;
}

/* Writes the rows that can be known only after the records: the format with the savings of
 * compression, and the bumped revision. */
static enum err write_last_rows(struct store_file *file, const char *dir, struct savings savings,
                                uint64_t bump, struct err_ctx *ec)
{
    struct copy c = {0};
    enum err e = backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &c.to, ec);
    if (e != OK) {
        return e;
    }
    e = c.to->ops->begin(c.to, ec);
    e = e == OK ? format_write(c.to, savings, ec) : e;
    e = e == OK && bump > 0 ? raise_revision(file, &c, bump, ec) : e;
    e = e == OK ? c.to->ops->commit(c.to, ec) : e;
    c.to->ops->close(&c.to);
    return e == OK ? files_sync(files_join(dir, LAYOUT_STORE).text, ec) : e;
}

enum err store_file_write_lmdb(struct store_file *file, const char *dir, uint64_t bump,
                               struct err_ctx *ec)
{
    store_head_drop(&file->head, BUCKET_BIT(BUCKET_PINTLE), NULL);
    store_head_drop(&file->head, BUCKET_BIT(BUCKET_META), ROW_SNAPSHOT_HISTORY);
    store_head_put_number(&file->head, BUCKET_PINTLE, ROW_FORMAT, FORMAT_PLAIN);
    enum err e = write_small_buckets(file, dir, ec);
    if (e != OK) {
        return e;
    }
    struct file_path path = files_join(dir, LAYOUT_STORE);
    struct loading loading = {.file = file};
    e = lmdb_load_begin(path.text, file->compresses, &loading.loader, ec);
    e = e == OK ? store_file_walk(file, BUCKETS_OF_ETCD, append_record, &loading, ec) : e;
    if (e == OK && file->keeps != NULL && file->revision > 0) {
        e = keep_revision(&loading);
    }
    const struct savings savings = lmdb_load_savings(loading.loader);
    e = lmdb_load_end(&loading.loader, e, ec);
    bool lacks_rows = bump > 0 || savings.length_bytes > 0;
    return e == OK && lacks_rows ? write_last_rows(file, dir, savings, bump, ec) : e;
}
