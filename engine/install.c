/* install.c - from a bbolt file, or a stream of pairs, to the state in use.
 *
 * Staging copies etcd's ten buckets pair by pair into a fresh backend, in big transactions and in
 * order, so that pages are filled from left to right; then an engine is opened on it, which
 * verifies every record and builds what is kept in memory. Only then the backend is made durable.
 *
 *     file ──check──► ──copy──► backend ──open──► engine ──finish──► staged ──install──► ──adopt──►
 *
 * A stream is copied as it comes, and checked at its end. Until then its backend has no engine, and
 * a start removes its file.
 *
 * Adopting exchanges what the running engine and the staged one hold, field by field, under the
 * running one's lock: readers see the one or the other. The staged engine, now with the old state,
 * is freed by the store thread with its next flush. Reads that began before keep the old backend
 * open; those that go on in steps notice by the generation.
 */
#include "engine/install.h"

#include <stdlib.h>

#include "base/rare.h"
#include "engine/auth.h"
#include "engine/engine_internal.h"
#include "engine/membership.h"
#include "engine/pairs.h"
#include "engine/terms.h"

#define STAGE_TXN_BYTES THRESHOLD(32u << 20, 8192u) /* copied per transaction */

struct copier {
    struct backend *to;
    const struct snapshot_origin *origin; /* NULL: the file says all itself */
    size_t n_bytes;                       /* in the transaction */
    bool in_txn;
    bool compresses;
    bool is_stream; /* of pairs; unlike a bbolt file, it may have compressed records */
    uint64_t index, term;
    bool has_conf;
};

struct staged {
    struct store_place place;
    struct home *home; /* ref */
    struct engine *engine;
    struct origin origin;
    struct copier copier;
    struct pairs_reader stream;
};

/* --- copying the file
 * ------------------------------------------------------------------------------------- */

static enum err begin(struct copier *c, struct err_ctx *ec)
{
    enum err e = c->to->ops->begin(c->to, ec);
    c->in_txn = e == OK;
    c->n_bytes = 0;
    return e;
}

/* Commit if `e` is OK. No transaction may stay open, because the backend's next user may be another
 * thread. */
static enum err end_txn(struct copier *c, enum err e, struct err_ctx *ec)
{
    if (c->in_txn && e == OK) {
        e = c->to->ops->commit(c->to, ec);
    } else if (c->in_txn) {
        c->to->ops->abort(c->to);
    }
    c->in_txn = false;
    return e;
}

static enum err put(struct copier *c, enum bucket b, struct slice key, struct slice value,
                    struct err_ctx *ec)
{
    if (c->n_bytes >= STAGE_TXN_BYTES) {
        RARE("a snapshot is staged in several transactions");
        enum err e = end_txn(c, OK, ec);
        if (e == OK) {
            e = begin(c, ec);
        }
        if (e != OK) {
            return e;
        }
    }
    c->n_bytes += key.len + value.len;
    if (b != BUCKET_KEY) {
        return c->to->ops->put(c->to, b, key, value, (struct slice){0}, true, ec);
    }
    struct rev rev;
    bool tombstone;
    if (record_key_decode(key, &rev, &tombstone) != OK) {
        return err_set(ec, ERR_CORRUPT, "a key of %zu bytes that is no revision", key.len);
    }
    if (c->is_stream && record_is_compressed(value)) {
        return record_append_received(c->to, key, value, c->compresses, ec);
    }
    uint64_t checksum = 0;
    return record_append(c->to, key, value, c->compresses ? PACK_SMALL : PACK_NONE, &checksum, ec);
}

static void note_meta(struct copier *c, struct slice key, struct slice value)
{
    if (value.len == 8 && slice_eq(key, slice_str(ROW_CONSISTENT_INDEX))) {
        c->index = be64_get(value.data);
    } else if (value.len == 8 && slice_eq(key, slice_str(ROW_TERM))) {
        c->term = be64_get(value.data);
    } else if (slice_eq(key, slice_str(ROW_CONF_STATE))) {
        struct conf_state conf = {0};
        c->has_conf = conf_decode(value, &conf) == OK && conf.voters.n > 0;
        conf_deinit(&conf);
    }
}

static enum err copy_pair(void *copier, enum bucket b, struct slice key, struct slice value,
                          struct err_ctx *ec)
{
    struct copier *c = copier;
    if (b == BUCKET_META && slice_eq(key, slice_str(ROW_SNAPSHOT_HISTORY))) {
        return OK;
    }
    if (b == BUCKET_META) {
        note_meta(c, key, value);
    }
    return err_wrap(ec, put(c, b, key, value, ec), "bucket %s", bucket_name(b));
}

static enum err copy_bucket(struct copier *c, struct bolt_reader *r, enum bucket b,
                            struct err_ctx *ec)
{
    struct slice key;
    struct slice value;
    enum err e;
    while ((e = bolt_next(r, &key, &value, ec)) == OK) {
        e = copy_pair(c, b, key, value, ec);
        if (e != OK) {
            return e;
        }
    }
    return e == ERR_END ? OK : e;
}

/* Buckets that etcd does not have are left out; ours does not travel. */
static bool is_wanted(struct slice name, enum bucket *b)
{
    for (int i = 0; i < BUCKET_PINTLE; i++) {
        if (slice_eq(name, slice_str(bucket_name((enum bucket)i)))) {
            *b = (enum bucket)i;
            return true;
        }
    }
    return false;
}

static enum err copy_buckets(struct copier *c, struct bolt_reader *r, struct err_ctx *ec)
{
    struct slice name;
    enum bucket b;
    enum err e;
    while ((e = bolt_next_bucket(r, &name, ec)) == OK) {
        e = is_wanted(name, &b) ? copy_bucket(c, r, b, ec) : OK;
        if (e != OK) {
            return e;
        }
    }
    return e == ERR_END ? OK : e;
}

/* A row that may be there already, or in front of others. */
static enum err put_row(struct copier *c, enum bucket b, const char *key, struct slice value, struct err_ctx *ec)
{
    return c->to->ops->put(c->to, b, slice_str(key), value, (struct slice){0}, false, ec);
}

static enum err put_over(struct copier *c, const char *key, struct slice value, struct err_ctx *ec)
{
    return put_row(c, BUCKET_META, key, value, ec);
}

static enum err put_position(struct copier *c, const struct snapshot_origin *o, struct err_ctx *ec)
{
    struct conf_state conf = {0};
    struct bytes json = {0};
    uint8_t index[8];
    uint8_t term[8];
    be64_put(index, o->index);
    be64_put(term, o->term);
    conf_take(&conf, &o->conf);
    conf_encode(&conf, &json);
    enum err e = put_over(c, ROW_CONSISTENT_INDEX, slice_of(index, sizeof(index)), ec);
    if (e == OK) {
        e = put_over(c, ROW_TERM, slice_of(term, sizeof(term)), ec);
    }
    if (e == OK) {
        e = put_over(c, ROW_CONF_STATE, bytes_slice(&json), ec);
    }
    c->index = o->index;
    c->term = o->term;
    c->has_conf = conf.voters.n > 0;
    bytes_deinit(&json);
    conf_deinit(&conf);
    return e;
}

/* The file is of its origin: what it does not say about that, or says of an entry before, is made
 * so. */
static enum err put_origin(struct copier *c, struct err_ctx *ec)
{
    const struct snapshot_origin *o = c->origin;
    if (c->index > o->index || c->term > o->term) {
        return err_set(ec, ERR_CORRUPT,
                       "the file is of index %llu and term %llu, its message of %llu and %llu",
                       (unsigned long long)c->index, (unsigned long long)c->term,
                       (unsigned long long)o->index, (unsigned long long)o->term);
    }
    return put_position(c, o, ec);
}

/* Ours, behind all others: the bucket's name comes last. */
static enum err put_own_rows(struct copier *c, struct err_ctx *ec)
{
    uint8_t installed[16];
    enum err e = c->origin != NULL ? put_origin(c, ec) : OK;
    if (e != OK) {
        return e;
    }
    if (c->index == 0 || c->term == 0 || !c->has_conf) {
        return err_set(ec, ERR_CORRUPT,
                       "bucket meta: no " ROW_CONSISTENT_INDEX ", " ROW_TERM " or " ROW_CONF_STATE
                       " with a voter");
    }
    be64_put(installed, c->index);
    be64_put(installed + 8, c->term);
    if (c->origin != NULL) {
        uint8_t history[HISTORY_ROW_BYTES];
        history_encode(c->origin->history, history);
        e = put(c, BUCKET_PINTLE, slice_str(ROW_HISTORY), slice_of(history, sizeof(history)), ec);
    }
    if (e == OK) {
        e = put(c, BUCKET_PINTLE, slice_str(ROW_INSTALLED), slice_of(installed, 16), ec);
    }
    if (e == OK && c->origin != NULL) {
        e = terms_put(c->to, c->origin->terms, ec);
    }
    return e == OK ? format_write(c->to, c->to->ops->savings(c->to), ec) : e;
}

static enum err copy_file(struct copier *c, const struct bolt_source *src, struct err_ctx *ec)
{
    struct bolt_reader *r = NULL;
    struct bolt_info info;
    enum err e = bolt_check(src, &info, ec);
    if (e == OK) {
        e = bolt_open(src, &r, &info, ec);
    }
    if (e == OK) {
        e = begin(c, ec);
    }
    if (e == OK) {
        e = copy_buckets(c, r, ec);
    }
    if (e == OK) {
        e = put_own_rows(c, ec);
    }
    bolt_close(&r);
    return end_txn(c, e, ec);
}

/* --- staging
 * ---------------------------------------------------------------------------------------------- */

/* Everything has been copied and committed. */
static enum err build(struct staged *s, const struct engine_config *cfg, struct err_ctx *ec)
{
    struct backend *b = s->copier.to;
    s->origin = (struct origin){s->copier.index, s->copier.term};
    s->copier.origin = NULL;
    struct engine_config quiet = *cfg;
    quiet.backend = NULL;
    quiet.metrics = NULL;
    quiet.events = NULL;
    enum err e = engine_open_on(&quiet, s->home, &s->engine, ec);
    return e == OK ? s->place.finish(&s->place, b, ec) : e;
}

enum err engine_stage_of(const struct engine_config *cfg, const struct store_place *place,
                         const struct bolt_source *src, const struct snapshot_origin *origin,
                         struct staged **out, struct err_ctx *ec)
{
    struct staged *s = NULL;
    enum err e = staged_begin(place, cfg->compresses, &s, ec);
    if (e == OK) {
        s->copier.origin = origin;
        e = copy_file(&s->copier, src, ec);
    }
    if (e == OK) {
        e = build(s, cfg, ec);
    }
    if (e != OK) {
        staged_discard(&s);
        return err_wrap(ec, e, "stage a snapshot");
    }
    *out = s;
    return OK;
}

enum err engine_stage(const struct engine_config *cfg, const struct store_place *place,
                      const struct bolt_source *src, struct staged **out, struct err_ctx *ec)
{
    return engine_stage_of(cfg, place, src, NULL, out, ec);
}

enum err staged_begin(const struct store_place *place, bool compresses, struct staged **out,
                      struct err_ctx *ec)
{
    struct backend *b = NULL;
    enum err e = place->stage(place, &b, ec);
    if (e == OK) {
        *out = xalloc(sizeof(**out));
        **out = (struct staged){.place = *place, .home = home_create(b), .copier = {.to = b, .compresses = compresses}};
    }
    return e;
}

enum err staged_write(struct staged *s, struct slice piece, struct err_ctx *ec)
{
    s->copier.is_stream = true;
    enum err e = begin(&s->copier, ec);
    if (e == OK) {
        e = pairs_read(&s->stream, piece, copy_pair, &s->copier, ec);
    }
    return end_txn(&s->copier, e, ec);
}

enum err staged_sync(struct staged *s, struct err_ctx *ec)
{
    return s->place.sync != NULL ? s->place.sync(&s->place, s->copier.to, ec) : OK;
}

enum err staged_end(struct staged *s, const struct engine_config *cfg,
                    const struct snapshot_origin *origin, struct err_ctx *ec)
{
    struct copier *c = &s->copier;
    if (!s->stream.ended) {
        return err_set(ec, ERR_CORRUPT, "the stream ends before its checksum");
    }
    if (c->index != origin->index || c->term != origin->term) {
        return err_set(ec, ERR_CORRUPT, "the stream is not of its message's index and term");
    }
    pairs_reader_deinit(&s->stream);
    c->origin = origin;
    enum err e = begin(c, ec);
    e = end_txn(c, e == OK ? put_own_rows(c, ec) : e, ec);
    return e == OK ? build(s, cfg, ec) : e;
}

uint64_t staged_index(const struct staged *s)
{
    return s->origin.index;
}

uint64_t staged_term(const struct staged *s)
{
    return s->origin.term;
}

void staged_discard(struct staged **sp)
{
    struct staged *s = *sp;
    *sp = NULL;
    if (s == NULL) {
        return;
    }
    engine_close(&s->engine);
    struct backend *b = home_release(&s->home);
    s->place.discard(&s->place, &b);
    pairs_reader_deinit(&s->stream);
    free(s);
}

/* --- installing
 * ------------------------------------------------------------------------------------------- */

enum err staged_install(struct staged *s, struct err_ctx *ec)
{
    ASSERT(s->engine != NULL); /* it has passed all checks */
    return s->place.install(&s->place, s->home->backend, ec);
}

#define SWAP(type, a, b)                                                                           \
    do {                                                                                           \
        type swapped_ = (a);                                                                       \
        (a) = (b);                                                                                 \
        (b) = swapped_;                                                                            \
    } while (0)

/* What readers see. The lock of `e` is held, and nobody else knows `s`. */
static void swap_shared(struct engine *e, struct engine *s)
{
    SWAP(struct home *, e->home, s->home);
    SWAP(struct index *, e->index, s->index);
    SWAP(struct tail, e->tail, s->tail);
    SWAP(struct rows, e->rows, s->rows);
    SWAP(struct members, e->members, s->members);
    SWAP(struct conf_state, e->conf, s->conf);
    e->unsealed_bytes = 0;
    e->mark = s->mark;
    e->passes = s->passes;
    e->digest = s->digest;
    e->tables_digest = s->tables_digest;
    e->totals = s->totals;
    e->index_compacted = s->index_compacted;
    e->scrub_pass = (struct scrub_pass){0};
    e->scrub_changes += 2;
    e->last_gap = s->last_gap;
    e->n_alarms = s->n_alarms;
    memcpy(e->alarms, s->alarms, sizeof(e->alarms));
    memcpy(e->cluster_version, s->cluster_version, sizeof(e->cluster_version));
    e->history = s->history;
    e->downgrading = s->downgrading;
    memcpy(e->downgrade_target, s->downgrade_target, sizeof(e->downgrade_target));
    atomic_store(&e->revision, atomic_load(&s->revision));
    atomic_store(&e->compact_revision, atomic_load(&s->compact_revision));
    atomic_store(&e->compact_finished, atomic_load(&s->compact_finished));
    atomic_store(&e->pending_bytes, 0);
    atomic_store(&e->db_size_bytes, atomic_load(&s->db_size_bytes));
    atomic_store(&e->alarm_types, atomic_load(&s->alarm_types));
    atomic_store(&e->has_own_alarm, false);
    atomic_store(&e->applied_term, atomic_load(&s->applied_term));
    atomic_store(&e->applied_index, atomic_load(&s->applied_index));
    pins_lose(&e->pins);
    hashes_forget(&e->hashes);
    atomic_fetch_add(&e->generation, 1);
}

/* Of the member loop, and of the store thread, which does not flush meanwhile. */
static void swap_owned(struct engine *e, struct engine *s)
{
    SWAP(struct lease_table *, e->leases, s->leases);
    e->index_target = s->index_target;
    e->index_compacting = false;
    e->halted = false;
    e->installed = s->installed;
    ASSERT(!e->seal.taken); /* the flush before the installation was whole */
    e->store_failed = false;
    e->stored = s->stored;
    e->digest_history = s->digest_history;
    SWAP(struct compaction, e->compaction, s->compaction);
    e->compacted_here = s->compacted_here;
    e->n_written = s->n_written;
    saved_index_reset(&e->saved, s->saved.current.head.unsaved_bytes);
    e->witness_at_open = s->witness_at_open;
}

void engine_adopt(struct engine *e, struct staged **sp)
{
    struct staged *s = *sp;
    struct engine *old = s->engine;
    *sp = NULL;
    ASSERT(e->entry_rows.n == 0);
    ASSERT(!e->is_applying);
    /* First: nobody whom the new state knows no more shall read it. */
    auth_replace(e->auth, &old->auth);
    lock_write(e);
    swap_shared(e, old);
    swap_owned(e, old);
    old->replaced = e->replaced;
    e->replaced = old;
    unlock(e);
    struct backend *b = e->home->backend;
    if (b->ops->succeed != NULL) {
        b->ops->succeed(b, old->home->backend);
    }
    home_unref(&s->home); /* the engine has its own */
    free(s);
}

bool engine_installed(const struct engine *e, uint64_t *index, uint64_t *term)
{
    *index = e->installed.index;
    *term = e->installed.term;
    return e->installed.index != 0;
}

void engine_log_follows(struct engine *e)
{
    if (e->installed.index != 0) {
        e->installed = (struct origin){0};
        rows_add_delete(&e->entry_rows, BUCKET_PINTLE, slice_str(ROW_INSTALLED));
        engine_pend_rows(e);
    }
}
