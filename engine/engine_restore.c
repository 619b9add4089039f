/* engine_restore.c - all state in memory, rebuilt from the backend.
 *
 * The bucket of records is walked once in revision order, or only behind the revision of a saved
 * index. Each record's checksum is verified. The
 * revision is what the last commit said, never what the highest record shows (a compaction may have
 * taken that away); only a store that was made by another program has no such row, and then it is
 * derived as etcd does.
 */
#include "base/crash.h"
#include "base/rare.h"
#include "base/wire.h"
#include "engine/alarm.h"
#include "engine/auth.h"
#include "engine/engine_internal.h"
#include "engine/index_build.h"
#include "engine/membership.h"
#include "engine/own_alarm.h"

/* a smaller store is indexed by the scan itself */
#define THREADED_BYTES_MIN THRESHOLD(INT64_C(8) << 20, 4096)
#define SAMPLE_KEYS 64

static enum err get(struct engine *e, struct backend_read *read, enum bucket b, const char *key,
                    struct slice *out)
{
    return e->home->backend->ops->get(read, b, slice_str(key), out);
}

/* A row of one number. Absent: *out stays, *found false. */
static enum err get_u64(struct engine *e, struct backend_read *read, enum bucket b, const char *key,
                        uint64_t *out, bool *found, struct err_ctx *ec)
{
    struct slice v;
    enum err err = get(e, read, b, key, &v);
    *found = err == OK;
    if (err == ERR_NOT_FOUND) {
        return OK;
    }
    if (err == OK && v.len != 8) {
        return err_set(ec, ERR_CORRUPT, "bucket %s: %s: %zu bytes", bucket_name(b), key, v.len);
    }
    if (err == OK) {
        *out = be64_get(v.data);
    }
    return err;
}

static enum err get_revision(struct engine *e, struct backend_read *read, const char *key,
                             int64_t *out, struct err_ctx *ec)
{
    struct slice v;
    struct rev rev;
    bool tombstone;
    enum err err = get(e, read, BUCKET_META, key, &v);
    *out = -1;
    if (err == ERR_NOT_FOUND) {
        return OK;
    }
    if (err == OK && record_key_decode(v, &rev, &tombstone) != OK) {
        return err_set(ec, ERR_CORRUPT, "bucket meta: %s: not a revision", key);
    }
    if (err == OK) {
        *out = rev.main;
    }
    return err;
}

static enum err restore_meta(struct engine *e, struct backend_read *read, bool *has_revision,
                             struct err_ctx *ec)
{
    bool found;
    uint64_t revision = 1;
    uint64_t format = FORMAT_PLAIN;
    int64_t finished = -1;
    int64_t scheduled = -1;
    struct mark *m = &e->mark;
    enum err err = get_u64(e, read, BUCKET_PINTLE, ROW_FORMAT, &format, &found, ec);
    if (err == OK && format != FORMAT_PLAIN && format != FORMAT_COMPRESSED) {
        err = err_set(ec, ERR_FOREIGN, "format %llu, we know %u and %u", (unsigned long long)format,
                      FORMAT_PLAIN, FORMAT_COMPRESSED);
    }
    if (err == OK) {
        err = get_u64(e, read, BUCKET_META, ROW_CONSISTENT_INDEX, &m->index, &found, ec);
    }
    if (err == OK) {
        err = get_u64(e, read, BUCKET_META, ROW_TERM, &m->term, &found, ec);
    }
    if (err == OK) {
        err = get_u64(e, read, BUCKET_PINTLE, ROW_REVISION, &revision, has_revision, ec);
    }
    if (err == OK) {
        err = get_revision(e, read, ROW_FINISHED_COMPACT, &finished, ec);
    }
    if (err == OK) {
        err = get_revision(e, read, ROW_SCHEDULED_COMPACT, &scheduled, ec);
    }
    if (err != OK) {
        return err;
    }
    m->revision = (int64_t)revision;
    m->compact_revision = scheduled > finished ? scheduled : finished;
    if (!*has_revision && m->compact_revision > m->revision) {
        m->revision = m->compact_revision;
    }
    atomic_store(&e->compact_finished, finished);
    atomic_store(&e->compact_revision, m->compact_revision);
    e->index_target = finished;
    e->index_compacted = finished;
    e->digest_history.appended.compacted = finished;
    e->digest_history.partial = m->compact_revision > finished;
    if (m->compact_revision > finished) {
        RARE("a start resumes a compaction");
        /* Some of the records are gone already, and which compactions lay between is not known:
         * one pass to the last, without a hash, as in etcd. */
        passes_add(e, &(struct pass){m->compact_revision, finished, false});
    }
    struct slice w;
    err = get(e, read, BUCKET_PINTLE, ROW_INSTALLED, &w);
    if (err == OK && w.len != 16) {
        return err_set(ec, ERR_CORRUPT, "bucket pintle: installed: %zu bytes", w.len);
    }
    if (err == OK) {
        e->installed = (struct origin){be64_get(w.data), be64_get(w.data + 8)};
    } else if (err != ERR_NOT_FOUND) {
        return err;
    }
    err = get(e, read, BUCKET_PINTLE, ROW_WITNESS, &w);
    if (err == OK && w.len != 24) {
        return err_set(ec, ERR_CORRUPT, "bucket pintle: witness: %zu bytes", w.len);
    }
    if (err == OK) {
        m->witness =
            (struct witness){be64_get(w.data), be64_get(w.data + 8), be64_get(w.data + 16)};
        e->witness_at_open = m->witness;
    }
    return err == ERR_NOT_FOUND ? OK : err;
}

/* --- small buckets
 * -------------------------------------------------------------------------------------- */

static enum err restore_lease(struct engine *e, struct slice key, struct slice value)
{
    int64_t id = 0;
    int64_t ttl = 0;
    int64_t remaining = 0;
    struct wire_field f;
    enum err err;
    while ((err = wire_next(&value, &f)) == OK) {
        if (f.type == WIRE_VARINT && f.number == 1) {
            id = (int64_t)f.value;
        } else if (f.type == WIRE_VARINT && f.number == 2) {
            ttl = (int64_t)f.value;
        } else if (f.type == WIRE_VARINT && f.number == 3) {
            remaining = (int64_t)f.value;
        }
    }
    if (err != ERR_END || id == 0 || key.len != 8 || (int64_t)be64_get(key.data) != id ||
        lease_exists(e->leases, id)) {
        return ERR_CORRUPT;
    }
    lease_restore(e->leases, id, ttl, remaining);
    return OK;
}

static enum err restore_row(struct engine *e, enum bucket b, struct slice key, struct slice value)
{
    if (b == BUCKET_LEASE) {
        return restore_lease(e, key, value);
    }
    if (b == BUCKET_ALARM) {
        return alarm_restore(e, key);
    }
    if (b == BUCKET_PINTLE && slice_eq(key, slice_str(ROW_OWN_ALARM))) {
        atomic_store(&e->has_own_alarm, true);
    }
    if (b == BUCKET_AUTH || b == BUCKET_AUTH_ROLES || b == BUCKET_AUTH_USERS) {
        return auth_restore_row(e->auth, b, key, value);
    }
    if (b == BUCKET_MEMBERS) {
        return membership_restore_member(e, key, value);
    }
    if (b == BUCKET_MEMBERS_REMOVED) {
        return membership_restore_removed(e, key);
    }
    if (b == BUCKET_CLUSTER && slice_eq(key, slice_str(ROW_CLUSTER_VERSION))) {
        return membership_restore_version(e, value);
    }
    if (b == BUCKET_CLUSTER && slice_eq(key, slice_str(ROW_DOWNGRADE))) {
        return membership_restore_downgrade(e, value);
    }
    return OK;
}

static enum err restore_bucket(struct engine *e, struct backend_read *read, enum bucket b,
                               struct err_ctx *ec)
{
    struct backend_cursor *c = NULL;
    enum err err = e->home->backend->ops->cursor_open(read, b, (struct slice){0}, &c, ec);
    while (err == OK) {
        struct slice key;
        struct slice value;
        err = e->home->backend->ops->cursor_next(c, &key, &value);
        if (err == OK && restore_row(e, b, key, value) != OK) {
            err = err_set(ec, ERR_CORRUPT, "bucket %s: a row of %zu bytes does not decode",
                          bucket_name(b), value.len);
        }
    }
    e->home->backend->ops->cursor_close(&c);
    return err == ERR_END ? OK : err_wrap(ec, err, "load bucket %s", bucket_name(b));
}

static enum err restore_history(struct engine *e, struct backend_read *read, struct err_ctx *ec)
{
    struct slice row;
    enum err err = get(e, read, BUCKET_PINTLE, ROW_HISTORY, &row);
    if (err == OK && history_decode(row, &e->history) != OK) {
        return err_set(ec, ERR_CORRUPT, "bucket pintle: history: %zu bytes", row.len);
    }
    return err == ERR_NOT_FOUND ? OK : err;
}

static enum err restore_small(struct engine *e, struct backend_read *read, struct err_ctx *ec)
{
    static const enum bucket small[] = {BUCKET_AUTH,    BUCKET_AUTH_ROLES,      BUCKET_AUTH_USERS,
                                        BUCKET_LEASE,   BUCKET_ALARM,           BUCKET_MEMBERS,
                                        BUCKET_MEMBERS_REMOVED, BUCKET_CLUSTER,
                                        /* Walked only to verify their sums. */
                                        BUCKET_META, BUCKET_PINTLE};
    enum err err = restore_history(e, read, ec);
    for (size_t i = 0; err == OK && i < ARRAY_LEN(small); i++) {
        err = restore_bucket(e, read, small[i], ec);
    }
    struct slice conf;
    if (err == OK) {
        err = get(e, read, BUCKET_META, ROW_CONF_STATE, &conf);
        if (err == OK && membership_restore_conf(e, conf) != OK) {
            return err_set(ec, ERR_CORRUPT, "bucket meta: confState does not decode");
        }
    }
    return err == ERR_NOT_FOUND ? OK : err;
}

/* --- records
 * -------------------------------------------------------------------------------------------- */

struct loader {
    struct engine *e;
    struct index_build *index;
    struct rev last;
    bool has_leases;
    uint64_t n_versions;
};

/* The versions of each key come in the order of their revisions. */
static void add_version(void *arg, struct slice key, const struct key_version *v)
{
    struct loader *l = arg;
    index_build_add(l->index, key, v);
    l->n_versions++;
    if (l->has_leases) {
        bool is_leased = v->lease != 0 && lease_exists(l->e->leases, v->lease);
        lease_attach(l->e->leases, key, is_leased ? v->lease : 0);
    }
}

static enum err load(struct loader *l, struct slice key, struct slice value, struct err_ctx *ec)
{
    struct stored_record r;
    enum err err = stored_record_parse(key, value, &r, ec);
    if (err != OK) {
        return err;
    }
    struct rev rev = r.version.mod;
    if (rev_cmp(rev, l->last) <= 0) {
        return err_set(ec, ERR_CORRUPT, "bucket key: revision %lld_%lld: fields do not fit the revision",
                       (long long)rev.main, (long long)rev.sub);
    }
    add_version(l, r.key, &r.version);
    struct digest_history *history = &l->e->digest_history;
    bool counts = digest_counts(rev, r.version.tombstone, history->appended.compacted);
    digest_add(history, rev.main, counts ? r.checksum : 0);
    if (!rev_follows(l->last, rev)) {
        l->e->last_gap = rev.sub == 0 ? rev.main - 1 : rev.main;
    }
    l->last = rev;
    l->e->start.n_scanned++;
    return OK;
}

static enum err load_from(struct loader *l, struct backend_read *read, struct slice from,
                          struct err_ctx *ec)
{
    const struct backend_ops *ops = l->e->home->backend->ops;
    struct backend_cursor *c = NULL;
    enum err err = ops->cursor_open(read, BUCKET_KEY, from, &c, ec);
    while (err == OK) {
        struct slice key;
        struct slice value;
        err = ops->cursor_next(c, &key, &value);
        if (err == OK) {
            err = load(l, key, value, ec);
        }
    }
    ops->cursor_close(&c);
    return err == ERR_END ? OK : err;
}

/* Keys of records that are spread evenly over the revisions. Damage is left to the scan. */
static size_t sample_keys(struct engine *e, struct backend_read *read, struct slice out[SAMPLE_KEYS])
{
    const struct backend_ops *ops = e->home->backend->ops;
    size_t n = 0;
    for (int64_t i = 0; i < SAMPLE_KEYS && e->mark.revision > 0; i++) {
        uint8_t from[RECORD_KEY_BYTES_MAX];
        size_t len = record_key_encode(from, (struct rev){e->mark.revision / SAMPLE_KEYS * i, 0}, false);
        struct backend_cursor *c = NULL;
        struct slice key;
        struct slice value;
        struct stored_record record;
        if (ops->cursor_open(read, BUCKET_KEY, slice_of(from, len), &c, NULL) == OK &&
            ops->cursor_next(c, &key, &value) == OK &&
            stored_record_parse(key, value, &record, NULL) == OK && record.key.len > 0) {
            out[n++] = record.key;
        }
        ops->cursor_close(&c);
    }
    return n;
}

static enum err restore_saved(struct engine *e, struct backend_read *read, struct err_ctx *ec)
{
    const struct backend_ops *ops = e->home->backend->ops;
    const struct saved_head *head = &e->saved.current.head;
    struct loader l = {.e = e,
                       .index = index_build_begin(e->index, 0, NULL, 0),
                       .last = {head->revision, INT64_MAX},
                       .has_leases = lease_count(e->leases) > 0};
    enum err err = saved_index_read(&e->saved.current, add_version, &l, ec);
    if (err == OK) {
        uint8_t key[RECORD_KEY_BYTES_MAX];
        struct slice from = slice_of(key, record_key_encode(key, (struct rev){head->revision + 1, 0}, false));
        if (ops->expect_record_walk != NULL) {
            ops->expect_record_walk(read);
        }
        err = load_from(&l, read, from, ec);
    }
    index_build_end(&l.index);
    if (err != OK) {
        return err;
    }
    /* A walk that begins within the bucket cannot check its sum, and a damaged tree may hide records. */
    if (l.n_versions != engine_backend_stats(e).n_records || l.last.main > e->mark.revision) {
        return err_set(ec, ERR_CORRUPT, "its versions are not those of the store");
    }
    RARE_IF(e->digest_history.partial, "a saved index is loaded within a compaction");
    /* The head is of this very commit, so its digest includes the records that were just read. */
    e->digest_history.appended = head->digest_points;
    e->digest_history.last = head->digest_last;
    e->digest_history.removed = head->digest_removed;
    e->digest_history.removing = head->digest_removing;
    e->digest_history.partial = head->digest_partial != 0;
    e->last_gap = head->last_gap;
    e->scrub_pass = head->scrub;
    e->start.from_saved_index = true;
    return OK;
}

static enum err restore_records(struct engine *e, struct backend_read *read, bool has_revision,
                                unsigned n_threads, struct err_ctx *ec)
{
    struct loader l = {.e = e, .last = {-1, 0}, .has_leases = lease_count(e->leases) > 0};
    struct slice sample[SAMPLE_KEYS];
    bool threaded = n_threads > 0 && engine_backend_stats(e).in_use_bytes >= THREADED_BYTES_MIN;
    RARE_IF(threaded, "threads build the index");
    l.index = index_build_begin(e->index, n_threads, sample, threaded ? sample_keys(e, read, sample) : 0);
    enum err err = load_from(&l, read, (struct slice){0}, ec);
    index_build_end(&l.index);
    if (err != OK) {
        return err;
    }
    if (l.last.main > e->mark.revision) {
        if (has_revision) {
            return err_set(ec, ERR_CORRUPT, "revision %lld is stored, but records go to %lld",
                           (long long)e->mark.revision, (long long)l.last.main);
        }
        e->mark.revision = l.last.main;
    }
    if (l.last.main < e->mark.revision) {
        RARE("a store ends before its revision");
        e->last_gap = e->mark.revision;
        digest_add(&e->digest_history, e->mark.revision, 0);
    }
    if (e->mark.compact_revision > e->mark.revision) {
        return err_set(ec, ERR_CORRUPT, "compacted to %lld, but the revision is %lld",
                       (long long)e->mark.compact_revision, (long long)e->mark.revision);
    }
    return OK;
}

enum err engine_restore(struct engine *e, unsigned n_threads, struct err_ctx *ec)
{
    struct backend_read *read = NULL;
    bool has_revision = false;
    enum err err = e->home->backend->ops->read_begin(e->home->backend, &read, ec);
    if (err != OK) {
        return err;
    }
    err = restore_meta(e, read, &has_revision, ec);
    if (err == OK) {
        err = restore_small(e, read, ec);
    }
    if (err == OK) {
        const struct crash_work work = {.activity = CRASH_LOADING};
        const struct crash_work *former = crash_set_work(&work);
        err = e->saved.current.file != NULL ? restore_saved(e, read, ec)
                                            : restore_records(e, read, has_revision, n_threads, ec);
        (void)crash_set_work(former);
    }
    e->home->backend->ops->read_end(&read);
    if (err != OK) {
        return err;
    }
    atomic_store(&e->revision, e->mark.revision);
    atomic_store(&e->applied_index, e->mark.index);
    atomic_store(&e->applied_term, e->mark.term);
    e->stored = e->mark;
    digest_note_tables(e);
    digest_publish(e);
    tail_init(&e->tail, (struct rev){e->mark.revision, INT64_MAX});
    return OK;
}
