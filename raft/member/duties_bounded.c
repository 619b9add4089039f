/* duties_bounded.c - compacts history by the mode AUTO_COMPACT_BOUNDED, and saves its samples.
 *
 * The file has two numbers for each sample, the time in milliseconds since 1970 and the revision,
 * and then a hash of them all. Each is 8 bytes, little-endian.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/hash.h"
#include "base/mem.h"
#include "base/size.h"
#include "raft/member/internal.h"
#include "wal/format.h"

#define SAMPLES_FILE "REVISION-TIMES"
#define SAMPLE_BYTES 16u
#define HASH_BYTES 8u
#define LOOK_MS 1000u
#define SAVE_MS 300000u /* between two writes of the file; a crash loses the later samples */

struct bounded_duty {
    char *path; /* owned */
    /* Owned. The file's next content, which the member loop hands to the store thread. */
    _Atomic(struct buf *) unsaved;
    uint64_t save_at_ms; /* store thread only */
    /* Member loop only. */
    struct bounded_compact state;
    enum bounded_reason proposed; /* of the proposal under way */
    uint64_t look_at_ms;
};

/* What has to be added to the monotonic clock to get the wall clock. */
static int64_t wall_offset_ms(const struct member *m)
{
    return (int64_t)(clock_wall_ns(m->cfg.clock) / 1000000u) - (int64_t)clock_now_ms(m->cfg.clock);
}

static struct buf *encode(const struct bounded_compact *b, int64_t offset_ms)
{
    size_t len = b->n_samples * SAMPLE_BYTES;
    struct buf *file = buf_create(len + HASH_BYTES);
    for (size_t i = 0; i < b->n_samples; i++) {
        wal_put_u64(file->data + i * SAMPLE_BYTES, (uint64_t)(b->samples[i].time_ms + offset_ms));
        wal_put_u64(file->data + i * SAMPLE_BYTES + 8, (uint64_t)b->samples[i].revision);
    }
    wal_put_u64(file->data + len, hash64(file->data, len));
    return file;
}

/* A sample from the future counts as new. One that the store has not reached is left out, because
 * the store may have been replaced by an older one. */
static enum err decode(struct member *m, struct slice file, struct err_ctx *ec)
{
    struct bounded_compact *b = &m->bounded->state;
    size_t len = file.len / SAMPLE_BYTES * SAMPLE_BYTES;
    if (file.len != len + HASH_BYTES || wal_get_u64(file.data + len) != hash64(file.data, len)) {
        return err_set(ec, ERR_CORRUPT, "%s is damaged", m->bounded->path);
    }
    int64_t offset_ms = wall_offset_ms(m), now_ms = (int64_t)clock_now_ms(m->cfg.clock);
    for (const uint8_t *p = file.data; p < file.data + len; p += SAMPLE_BYTES) {
        int64_t time_ms = (int64_t)(wal_get_u64(p) - (uint64_t)offset_ms);
        int64_t revision = (int64_t)wal_get_u64(p + 8);
        if (revision <= engine_revision(m->engine)) {
            b->samples[b->n_samples++] = (struct revision_sample){MIN(time_ms, now_ms), revision};
        }
    }
    return OK;
}

void duties_bounded_open(struct member *m)
{
    if (m->cfg.auto_compact.mode != AUTO_COMPACT_BOUNDED) {
        return;
    }
    m->bounded = xcalloc(1, sizeof(*m->bounded));
    m->bounded->path = xasprintf("%s/" SAMPLES_FILE, m->cfg.store_dir);
    m->bounded->state.retention_ms = m->cfg.auto_compact.retention;
    struct bytes file = {0};
    struct err_ctx ec = {{0}};
    enum err e = vfs_read_file(m->cfg.vfs, m->bounded->path,
                               BOUNDED_SAMPLES_MAX * SAMPLE_BYTES + HASH_BYTES, &file, &ec);
    e = e == OK ? decode(m, bytes_slice(&file), &ec) : e;
    if (e != OK && e != ERR_NOT_FOUND) {
        log_warn(m->cfg.log, "cannot read the ages of the revisions, so they count from now",
                 F_STR("error", ec.text));
    }
    bytes_deinit(&file);
}

static void on_compacted(struct member_op *op)
{
    struct member *m = duty_member(op);
    struct bounded_duty *d = m->bounded;
    if (op->err != OK && op->err != ERR_COMPACTED) {
        log_warn(m->cfg.log, "failed auto periodic compaction",
                 F_INT("revision", m->auto_compact_target), F_STR("error", err_text(op->err)));
    } else if (d->proposed == BOUNDED_BY_AGE) {
        log_info(m->cfg.log, "completed auto periodic compaction",
                 F_INT("revision", m->auto_compact_target));
        d->state.by_age_at_ms = (int64_t)(m->now_ms + AUTO_COMPACT_INTERVAL_MS);
    }
    d->proposed = BOUNDED_NOT_DUE;
    duty_forget(op);
}

static void propose_if_due(struct member *m, const struct bounded_facts *f)
{
    struct bounded_duty *d = m->bounded;
    d->proposed = bounded_compact_due(&d->state, f, &m->auto_compact_target);
    int64_t target = m->auto_compact_target;
    switch (d->proposed) {
    case BOUNDED_NOT_DUE:
        return;
    case BOUNDED_BY_AGE:
        log_info(m->cfg.log, "starting auto periodic compaction", F_INT("revision", target),
                 F_NS("compact-period", (uint64_t)d->state.retention_ms * 1000000u));
        break;
    case BOUNDED_BY_QUOTA:
        log_warn(m->cfg.log, "compacting the oldest history early, to stay within the quota",
                 F_INT("revision", target), F_SIZE("current-db-size-in-use", f->in_use_bytes),
                 F_SIZE("quota-size", f->quota_bytes),
                 F_STR("next-step", "to keep more history, raise --quota-backend-bytes"));
        break;
    }
    duties_propose_compaction(m, target, on_compacted);
}

void duties_bounded_turn(struct member *m)
{
    struct bounded_duty *d = m->bounded;
    if (m->now_ms < d->look_at_ms) {
        return;
    }
    d->look_at_ms = m->now_ms + LOOK_MS;
    struct bounded_facts f = {.now_ms = (int64_t)m->now_ms,
                              .revision = engine_revision(m->engine),
                              .compact_revision = engine_compact_revision(m->engine),
                              .quota_bytes = engine_quota_bytes(m->engine),
                              .leads = atomic_load_explicit(&m->is_leader, memory_order_relaxed)};
    /* The size is read second, so that it includes what a finished removal has freed. */
    f.is_removing = engine_physical_compact_revision(m->engine) < f.compact_revision;
    f.in_use_bytes = backend_db_size_in_use(engine_backend_stats(m->engine));
    if (bounded_compact_note(&d->state, &f)) {
        struct buf *outdated = atomic_exchange(&d->unsaved, encode(&d->state, wall_offset_ms(m)));
        buf_unref(&outdated);
    }
    if (d->proposed == BOUNDED_NOT_DUE && m->published &&
        atomic_load_explicit(&m->leader, memory_order_relaxed) != 0) {
        propose_if_due(m, &f);
    }
}

/* Returns whether there was anything to save. */
static bool save(struct member *m)
{
    struct buf *file = atomic_exchange(&m->bounded->unsaved, NULL);
    if (file == NULL) {
        return false;
    }
    struct err_ctx ec = {{0}};
    if (vfs_write_file(m->cfg.vfs, m->bounded->path, buf_slice(file), &ec) != OK) {
        log_warn(m->cfg.log, "cannot save the ages of the revisions", F_STR("error", ec.text));
    }
    buf_unref(&file);
    return true;
}

void duties_bounded_save(struct member *m)
{
    struct bounded_duty *d = m->bounded;
    if (d != NULL && clock_now_ms(m->cfg.clock) >= d->save_at_ms && save(m)) {
        d->save_at_ms = clock_now_ms(m->cfg.clock) + SAVE_MS;
    }
}

void duties_bounded_close(struct member *m)
{
    if (m->bounded != NULL) {
        (void)save(m);
        free(m->bounded->path);
        free(m->bounded);
    }
}
