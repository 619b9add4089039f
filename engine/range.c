/* range.c - reading ranges of keys.
 *
 * A small result is collected under one hold of the lock: the index gives the revisions, the tail
 * or a snapshot of the backend begun under the same lock gives the records. That needs no pin. A
 * larger one is first counted and sized by walking the index in bounded steps, and later read again
 * chunk by chunk; between the steps a pin keeps its versions from being compacted. A range with
 * another order than the keys' is collected as a list of revisions, sorted, cut to the limit, and
 * read in that order. With keys_only, the index has all that the reply needs (range_keys.c).
 *
 *     open ── small ──► DONE          open ── large ──► WALK ──► ... ──► end of keys
 *          └─ sorted ──► REFS ──► ... ──► end of list
 */
#include <stdlib.h>

#include "base/rare.h"
#include "base/scratch.h"
#include "base/wire.h"
#include "engine/paced.h"
#include "engine/range_internal.h"

struct span span_of(ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    struct span s = {.from = slice_pb(key), .single = range_end.len == 0};
    if (range_end.len == 1 && range_end.data[0] == 0) {
        return s; /* to the end */
    }
    s.to = slice_pb(range_end);
    s.empty = !s.single && slice_cmp(s.from, s.to) >= 0;
    return s;
}

static bool is_sorted_range(const Etcdserverpb__RangeRequest *r)
{
    return r->sort_target != ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY ||
           r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
}

/* Survivors of the filters that must be seen before the rest cannot matter: one more than the limit
 * tells `more`. */
static int64_t survivors_wanted(const Etcdserverpb__RangeRequest *r)
{
    bool all = r->limit <= 0 || r->limit == INT64_MAX;
    /* etcd cuts before it sorts when no order is asked for and nothing is filtered. */
    bool sorts_all =
        is_sorted_range(r) &&
        (r->sort_order != ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE || range_has_filters(r));
    return all || sorts_all ? INT64_MAX : r->limit + 1;
}

int64_t range_reach(const Etcdserverpb__RangeRequest *r)
{
    return range_has_filters(r) ? INT64_MAX : survivors_wanted(r);
}

static void fetch_init_for(struct fetch *f, const struct range_read *rr)
{
    fetch_init(f, rr->e);
    f->no_wait = rr->no_wait;
    f->previous = rr->previous;
}

static bool pin_lost(const struct range_read *rr)
{
    return rr->holder != NULL && atomic_load_explicit(&rr->holder->lost, memory_order_acquire);
}

/* What the rest of the read would come from is not what it began on, or no longer all there. Under
 * the lock, before anything of the index is touched. */
static enum err still_valid(const struct range_read *rr, struct err_ctx *ec)
{
    if (engine_generation(rr->e) != rr->generation) {
        RARE("a snapshot ends an open range");
        return err_set(ec, ERR_LEADER_CHANGED, "a snapshot replaced the store");
    }
    RARE_IF(pin_lost(rr), "a compaction ends an open range");
    return pin_lost(rr) ? err_set(ec, ERR_COMPACTED, "the read was too slow") : OK;
}

/* A record that is gone was compacted if our hold on it was lost, and is damage otherwise. */
static enum err missing(const struct range_read *rr, enum err err, struct err_ctx *ec)
{
    if (err != ERR_NOT_FOUND) {
        return err;
    }
    return pin_lost(rr) ? err_set(ec, ERR_COMPACTED, "the read was too slow")
                        : store_expect(rr->e, err, ec);
}

/* The lock is not held, and the cursor is paused. */
static enum err spend(struct range_read *rr, size_t units)
{
    return effort_spend(rr->effort, units + effort_of_leaves(&rr->cursor)) ? OK : ERR_BUSY;
}

/* With keys_only, a step also puts its keys together, and sizes or copies them. */
static size_t effort_of_step(const struct range_read *rr)
{
    return ENGINE_STEP_KEYS * (rr->r->keys_only ? 4u : 1u);
}

static size_t effort_of_fetch(const struct fetch *f)
{
    size_t bytes = 0;
    for (size_t i = 0; i < f->n; i++) {
        bytes += f->kvs[i].len;
    }
    return f->n * EFFORT_LOOKUP + bytes / EFFORT_BYTES_PER_UNIT;
}

/* --- walking the index
 * ------------------------------------------------------------------------------- */

struct tally {
    int64_t survivors;
    int64_t n_kvs;  /* of them within the limit */
    uint64_t bytes; /* of their kvs fields, as the index knows them */
    bool ended;
};

static void cursor_open(struct range_read *rr)
{
    index_cursor_init(&rr->cursor, rr->e->index, rr->span.from, rr->span.to, rr->at);
    rr->walking = true;
}

void range_close_cursor(struct range_read *rr)
{
    if (rr->walking) {
        size_t n_leaves = rr->cursor.n_leaves;
        index_cursor_deinit(&rr->cursor);
        rr->cursor.n_leaves = n_leaves; /* for the next `spend` */
        rr->walking = false;
    }
}

/* One hold of the lock, and the survivors of its last batch. */
struct step {
    size_t budget; /* keys that may still be looked at */
    size_t n;
    struct key_version v[RANGE_WALK_BATCH];
};

/* Look at a batch of at most `wanted` keys, ending after `bytes_max`. false: the step is over. */
static bool next_survivors(struct range_read *rr, struct tally *t, struct step *s, int64_t wanted,
                           uint64_t bytes_max)
{
    size_t n_max = s->budget < RANGE_WALK_BATCH ? s->budget : RANGE_WALK_BATCH;
    n_max = (uint64_t)wanted < n_max ? (size_t)wanted : n_max;
    if (t->ended || n_max == 0) {
        return false;
    }
    size_t n = index_cursor_versions(&rr->cursor, s->v, n_max, bytes_max);
    t->ended = n == 0;
    s->budget -= n;
    s->n = n;
    if (range_has_filters(rr->r)) {
        s->n = 0;
        for (size_t i = 0; i < n; i++) {
            s->v[s->n] = s->v[i];
            s->n += range_passes(rr->r, &s->v[i]);
        }
    }
    t->survivors += (int64_t)s->n;
    return true;
}

/* Count and size `n` keys of the reply; with `f`, their revisions are gathered too. */
static void tally_kvs(struct tally *t, const struct key_version *v, size_t n, struct fetch *f)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        bytes += range_field_bytes(v[i].kv_bytes);
    }
    for (size_t i = 0; f != NULL && i < n; i++) {
        fetch_add(f, v[i].mod);
    }
    t->n_kvs += (int64_t)n;
    t->bytes += bytes;
}

/* One step of a range with keys_only. It collects the keys for sorting, or counts and sizes them. */
static enum err keys_step(struct range_read *rr, struct tally *t, struct err_ctx *ec)
{
    int64_t wanted = survivors_wanted(rr->r);
    struct key_step s = {0};
    enum err err = OK;
    while (err == OK && t->survivors < wanted && range_keys_next(rr, &s)) {
        t->survivors++;
        if (rr->mode == RANGE_REFS) {
            err = range_sort_add_key(rr, &s, ec);
        } else if (t->survivors < wanted) {
            t->n_kvs++;
            t->bytes += range_field_bytes(kv_encoded_size(&s.kv));
        }
    }
    t->ended = s.has_ended || t->survivors == wanted;
    return err;
}

/* One step of counting and sizing. */
static void walk_step(struct range_read *rr, struct tally *t, struct fetch *f)
{
    if (rr->r->keys_only) {
        (void)keys_step(rr, t, NULL); /* only sorting can fail */
        return;
    }
    int64_t wanted = survivors_wanted(rr->r);
    SCRATCH struct step s;
    s.budget = ENGINE_STEP_KEYS;
    while (next_survivors(rr, t, &s, wanted - t->survivors, UINT64_MAX)) {
        bool over_limit = t->survivors == wanted; /* by the one key that tells `more` */
        tally_kvs(t, s.v, s.n - over_limit, f);
        t->ended = t->ended || over_limit;
    }
}

/* --- chunks of a large range
 * ---------------------------------------------------------------------------- */

static enum err walk_gather(struct range_read *rr, struct fetch *f, size_t target)
{
    for (size_t i = 0; i < rr->passed.n; i++) {
        RARE("a range returns to its cold records");
        fetch_add(f, rr->passed.revs[i]);
    }
    rr->passed.n = 0;
    if (f->n > 0 && (rr->no_wait || f->n >= ENGINE_STEP_KEYS)) {
        return OK;
    }
    struct tally t = {.n_kvs = (int64_t)f->n};
    SCRATCH struct step s;
    s.budget = ENGINE_STEP_KEYS - f->n;
    if (!rr->walking) {
        cursor_open(rr);
    }
    while (t.bytes < target && next_survivors(rr, &t, &s, rr->left - t.n_kvs, target - t.bytes)) {
        tally_kvs(&t, s.v, s.n, f);
    }
    index_cursor_pause(&rr->cursor);
    if (t.ended && (int64_t)f->n < rr->left) {
        return ERR_NOT_FOUND; /* fewer keys than were counted */
    }
    return OK;
}

static enum err next_keys(struct range_read *rr)
{
    if (!rr->walking) {
        cursor_open(rr);
    }
    return range_keys_encode(rr);
}

static enum err walk_chunk_of_keys(struct range_read *rr, struct err_ctx *ec)
{
    RARE("a large range of keys is read from the index");
    lock_read(rr->e);
    enum err err = still_valid(rr, ec);
    err = err != OK ? err : next_keys(rr);
    unlock(rr->e);
    (void)spend(rr, effort_of_step(rr)); /* what was read is kept, and the next call gives up */
    return missing(rr, err, ec);
}

static void refs_gather(struct range_read *rr, struct fetch *f, size_t target)
{
    size_t bytes = 0;
    while (rr->ref_at + f->n < rr->n_refs && f->n < FETCH_MAX && bytes < target) {
        const struct range_ref *ref = &rr->refs[rr->ref_at + f->n];
        if (ref->kv != NULL) {
            break;
        }
        bytes += range_field_bytes(ref->kv_bytes);
        fetch_add(f, (struct rev){ref->main, ref->sub});
    }
}

static enum err refs_chunk_of_values(struct range_read *rr)
{
    struct slice kvs[FETCH_MAX];
    size_t n = 0;
    size_t bytes = 0;
    while (rr->ref_at < rr->n_refs && n < FETCH_MAX && bytes < RANGE_CHUNK_BYTES &&
           rr->refs[rr->ref_at].kv != NULL) {
        kvs[n] = buf_slice(rr->refs[rr->ref_at++].kv);
        bytes += kvs[n++].len;
    }
    range_encode(rr, kvs, n);
    for (size_t i = rr->ref_at - n; i < rr->ref_at; i++) {
        buf_unref(&rr->refs[i].kv);
    }
    return OK;
}

enum err range_next_kvs(struct range_read *rr, struct range_room *room, size_t target,
                        struct err_ctx *ec)
{
    if (spend(rr, 1) != OK) {
        return ERR_BUSY;
    }
    if (rr->mode == RANGE_REFS && rr->refs[rr->ref_at].kv != NULL) {
        RARE_IF(rr->ref_at > 0, "the copies of a sorted range take several chunks");
        return refs_chunk_of_values(rr);
    }
    if (rr->mode == RANGE_WALK && rr->r->keys_only) {
        return walk_chunk_of_keys(rr, ec);
    }
    SCRATCH struct fetch f;
    fetch_init_for(&f, rr);
    lock_read(rr->e);
    enum err err = still_valid(rr, ec);
    if (err == OK && rr->mode == RANGE_WALK) {
        bool direct = room->len >= RANGE_DIRECT_BYTES_MIN && room->len < RANGE_CHUNK_BYTES;
        RARE_IF(direct, "a range is read straight into the caller's buffer");
        err = walk_gather(rr, &f, direct ? room->len : target);
    } else if (err == OK) {
        RARE_IF(rr->ref_at > 0, "a sorted range takes several chunks");
        refs_gather(rr, &f, target);
    }
    if (err == OK) {
        err = fetch_hold(&f, ec);
    } else {
        f.n = 0;
    }
    unlock(rr->e);
    if (err == OK) {
        err = fetch_read(&f, ec);
    }
    if (err == OK) {
        rr->ref_at += f.n;
        rr->previous = f.n > 0 ? f.revs[f.n - 1].main : rr->previous;
        range_encode_into(rr, room, f.kvs, f.n);
    } else if (err == ERR_BUSY && rr->mode == RANGE_WALK) {
        cold_add(&rr->passed, f.revs, f.n);
    }
    size_t work = err == OK && rr->effort != NULL ? effort_of_fetch(&f) : 0;
    fetch_release(&f);
    (void)spend(rr, work); /* what was read is kept, and the next call gives up */
    return missing(rr, err, ec);
}

static enum err next_chunk(struct range_read *rr, struct err_ctx *ec)
{
    return range_next_kvs(rr, &(struct range_room){0}, RANGE_CHUNK_BYTES, ec);
}

/* --- opening
 * ------------------------------------------------------------------------------------------- */

static struct range_read *create(struct engine *e, const Etcdserverpb__RangeRequest *r, int64_t at,
                                 const struct range_way *way, size_t room)
{
    struct range_read *rr = xalloc(sizeof(*rr) + room);
    memset(rr, 0, sizeof(*rr));
    rr->e = e;
    rr->r = r;
    rr->span = span_of(r->key, r->range_end);
    rr->at = at;
    rr->field = way->field;
    rr->no_wait = way->no_wait;
    rr->earlier_sort_bytes = way->earlier_sort_bytes;
    rr->generation = engine_generation(e);
    rr->chunk = rr->room;
    rr->chunk_cap = room;
    return rr;
}

/* A large value is read when the client takes it, so that many gets in a row hold no copies. */
static struct range_read *open_one_lazily(struct engine *e, const Etcdserverpb__RangeRequest *r,
                                          int64_t at, const struct range_way *way,
                                          const struct key_version *v, struct range_info *info)
{
    RARE("one large value is read when it is pulled");
    struct range_read *rr = create(e, r, at, way, 0);
    if (way->pins) {
        pins_force(&e->pins, &rr->pin, at, way->now_ms);
        rr->pinned = true;
        rr->holder = &rr->pin;
    }
    rr->mode = RANGE_REFS;
    rr->refs = xalloc(sizeof(*rr->refs));
    rr->refs[0] = (struct range_ref){
        .main = v->mod.main, .sub = (uint32_t)v->mod.sub, .kv_bytes = v->kv_bytes};
    rr->n_refs = 1;
    rr->left = 1;
    info->n_kvs = 1;
    info->kvs_bytes = range_field_bytes(v->kv_bytes);
    return rr;
}

static struct range_read *open_one_key(struct engine *e, const Etcdserverpb__RangeRequest *r,
                                       int64_t at, const struct range_way *way,
                                       const struct key_version *v, struct range_info *info)
{
    const struct kv_view kv = range_key_view(slice_pb(r->key), v);
    info->kvs_bytes = range_field_bytes(kv_encoded_size(&kv));
    struct range_read *rr = create(e, r, at, way, info->kvs_bytes);
    rr->left = info->n_kvs = 1;
    range_encode_key(rr, &kv);
    return rr;
}

/* One key, the most frequent of all requests: one allocation, nothing walked. */
static enum err open_one(struct engine *e, const Etcdserverpb__RangeRequest *r, int64_t at,
                         const struct range_way *way, struct range_read **out,
                         struct range_info *info, struct err_ctx *ec)
{
    SCRATCH struct fetch f;
    struct key_version v;
    fetch_init(&f, e);
    f.no_wait = way->no_wait;
    bool found = index_get(e->index, slice_pb(r->key), at, &v);
    info->count = found;
    enum err err = OK;
    if (found && !r->count_only && range_passes(r, &v)) {
        if (r->keys_only || way->is_lazy || v.kv_bytes > RANGE_WHOLE_BYTES) {
            *out = r->keys_only ? open_one_key(e, r, at, way, &v, info)
                                : open_one_lazily(e, r, at, way, &v, info);
            unlock(e);
            return OK;
        }
        fetch_add(&f, v.mod);
        err = fetch_hold(&f, ec);
    }
    unlock(e);
    if (err == OK) {
        err = fetch_read(&f, ec);
    }
    size_t bytes = err == OK && f.n > 0 ? range_field_bytes(f.kvs[0].len) : 0;
    if (err == OK) {
        *out = create(e, r, at, way, bytes);
        (*out)->left = (int64_t)f.n;
        range_encode(*out, f.kvs, f.n);
        info->n_kvs = (int64_t)f.n;
        info->kvs_bytes = (*out)->chunk_len;
    }
    fetch_release(&f);
    (void)effort_spend(way->effort, bytes / EFFORT_BYTES_PER_UNIT);
    return store_expect(e, err, ec);
}

static enum err add_pin(struct range_read *rr, const struct range_way *way, struct err_ctx *ec)
{
    if (!way->pins || rr->pinned) {
        return OK;
    }
    rr->pinned = pins_add(&rr->e->pins, &rr->pin, rr->at, way->now_ms);
    rr->holder = rr->pinned ? &rr->pin : NULL;
    return rr->pinned ? OK
                      : err_set(ec, ERR_TOO_MANY_REQUESTS, "%u large ranges are being read",
                                ENGINE_PINS_MAX);
}

void range_drop_pin(struct range_read *rr)
{
    if (rr->pinned) {
        pins_remove(&rr->e->pins, &rr->pin);
        rr->pinned = false;
        rr->holder = NULL;
    }
}

/* After a step, the lock is released so that writers get in, and the read may pause or give up. */
static enum err breathe(struct range_read *rr, struct err_ctx *ec)
{
    if (rr->walking) {
        index_cursor_pause(&rr->cursor);
    }
    unlock(rr->e);
    enum err err = spend(rr, effort_of_step(rr));
    if (err == OK && rr->walking) {
        range_sort_reserve(rr);
    }
    lock_read(rr->e);
    if (err == OK) {
        err = still_valid(rr, ec);
    }
    if (err == OK && rr->walking) {
        index_cursor_resume(&rr->cursor);
    }
    return err;
}

/* The lock is held. *work is what a count without a walk has cost. */
static enum err count_keys(struct range_read *rr, const struct range_way *way, int64_t *n,
                           uint64_t *work, struct err_ctx *ec)
{
    if (rr->span.empty ||
        index_count_quickly(rr->e->index, rr->span.from, rr->span.to, rr->at, n, work)) {
        return OK;
    }
    enum err err = OK;
    *n = 0;
    cursor_open(rr);
    for (size_t n_step = 0, n_more = 1; err == OK && n_more > 0;) {
        SCRATCH struct key_version v[RANGE_WALK_BATCH];
        n_more = index_cursor_versions(&rr->cursor, v, RANGE_WALK_BATCH, UINT64_MAX);
        *n += (int64_t)n_more;
        n_step += n_more;
        if (n_step >= ENGINE_STEP_KEYS) {
            RARE("a count walks in several steps");
            n_step = 0;
            err = add_pin(rr, way, ec);
            err = err != OK ? err : breathe(rr, ec);
        }
    }
    range_close_cursor(rr);
    return err;
}

/* Read all that one step has found. The lock is held; released on return. */
static enum err read_whole(struct range_read *rr, struct fetch *f, struct err_ctx *ec)
{
    range_close_cursor(rr);
    enum err err = rr->r->keys_only ? next_keys(rr) : fetch_hold(f, ec);
    unlock(rr->e);
    range_close_cursor(rr);
    if (err == OK && !rr->r->keys_only && (err = fetch_read(f, ec)) == OK) {
        range_encode(rr, f->kvs, f->n);
    }
    fetch_release(f);
    return missing(rr, err, ec);
}

/* In key order, with the lock held; released on return. */
static enum err open_walk(struct range_read *rr, const struct range_way *way,
                          struct range_info *info, struct err_ctx *ec)
{
    struct tally t = {0};
    SCRATCH struct fetch f;
    fetch_init_for(&f, rr);
    cursor_open(rr);
    walk_step(rr, &t, &f);
    if (t.ended && t.bytes <= (way->is_lazy ? 0 : RANGE_WHOLE_BYTES)) {
        rr->left = info->n_kvs = t.n_kvs;
        info->more = t.survivors > t.n_kvs;
        enum err err = read_whole(rr, &f, ec);
        info->kvs_bytes = rr->chunk_len;
        return err;
    }
    f.n = 0;
    enum err err = add_pin(rr, way, ec);
    while (err == OK && !t.ended) {
        RARE("a range is sized in several steps");
        err = breathe(rr, ec);
        if (err == OK) {
            walk_step(rr, &t, NULL);
        }
    }
    unlock(rr->e);
    range_close_cursor(rr);
    rr->mode = RANGE_WALK;
    rr->left = t.n_kvs;
    info->n_kvs = t.n_kvs;
    info->more = t.survivors > t.n_kvs;
    info->kvs_bytes = t.bytes;
    return err;
}

/* --- sorted ranges
 * --------------------------------------------------------------------------------------- */

static enum err collect_refs(struct range_read *rr, struct tally *t, struct err_ctx *ec)
{
    int64_t wanted = survivors_wanted(rr->r);
    for (;;) {
        SCRATCH struct step s;
        s.budget = ENGINE_STEP_KEYS;
        enum err err = rr->r->keys_only ? keys_step(rr, t, ec) : OK;
        while (err == OK && !rr->r->keys_only &&
               next_survivors(rr, t, &s, wanted - t->survivors, UINT64_MAX)) {
            err = range_sort_add(rr, s.v, s.n, ec);
            t->ended = t->ended || t->survivors == wanted;
        }
        if (err != OK || t->ended) {
            return err;
        }
        RARE("a sorted range is collected in several steps");
        err = breathe(rr, ec);
        if (err != OK) {
            return err;
        }
    }
}

/* Read every record and keep it, because the order needs the values. */
static enum err load_values(struct range_read *rr, struct err_ctx *ec)
{
    uint64_t total = 0;
    rr->holds_kvs = true;
    enum err err = OK;
    for (size_t i = 0; err == OK && i < rr->n_refs;) {
        RARE_IF(i > 0, "the values to sort are loaded in several steps");
        SCRATCH struct fetch f;
        fetch_init_for(&f, rr);
        lock_read(rr->e);
        rr->ref_at = i;
        refs_gather(rr, &f, RANGE_CHUNK_BYTES);
        rr->previous = f.revs[f.n - 1].main;
        err = still_valid(rr, ec);
        if (err == OK) {
            err = fetch_hold(&f, ec);
        } else {
            f.n = 0;
        }
        unlock(rr->e);
        if (err == OK) {
            err = fetch_read(&f, ec);
        }
        for (size_t k = 0; err == OK && k < f.n; k++) {
            struct kv_view view;
            enum err bad = kv_decode(f.kvs[k], &view);
            ASSERT(bad == OK);
            struct range_ref *ref = &rr->refs[i + k];
            total += f.kvs[k].len;
            if (total > RANGE_SORT_BYTES_MAX) {
                err = err_set(ec, ERR_LIMIT, "more than %u bytes to sort by value",
                              RANGE_SORT_BYTES_MAX);
                break;
            }
            if (total > RANGE_WHOLE_BYTES && (err = range_sort_hold(rr, f.kvs[k].len, ec)) != OK) {
                break;
            }
            ref->kv = f.holds[k] != NULL ? buf_ref(f.holds[k]) : buf_copy(f.kvs[k]);
            int64_t offset = view.value.len == 0 ? 0 : view.value.data - f.kvs[k].data;
            ref->order = offset << 32 | (int64_t)view.value.len;
        }
        i += f.n;
        size_t work = err == OK ? effort_of_fetch(&f) : 0;
        fetch_release(&f);
        err = err != OK ? err : spend(rr, work);
    }
    rr->ref_at = 0;
    return missing(rr, err, ec);
}

/* The lock is held; released on return. */
static enum err open_sorted(struct range_read *rr, const struct range_way *way,
                            struct range_info *info, struct err_ctx *ec)
{
    struct tally t = {0};
    rr->mode = RANGE_REFS;
    enum err err = add_pin(rr, way, ec);
    if (err == OK) {
        cursor_open(rr);
        err = collect_refs(rr, &t, ec);
    }
    unlock(rr->e);
    range_close_cursor(rr);
    if (err == OK && rr->r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE) {
        err = load_values(rr, ec);
    }
    if (err == OK) {
        err = range_sort(rr, info);
    }
    if (err != OK) {
        return err;
    }
    /* A small rest is read at once, so that the pin goes soon. */
    if (err == OK && rr->n_refs > 0 && rr->n_refs <= FETCH_MAX && !way->is_lazy &&
        info->kvs_bytes <= RANGE_WHOLE_BYTES) {
        err = next_chunk(rr, ec);
    }
    RARE_IF(err == OK && rr->left == 0 && rr->pinned,
            "a small sorted range gives up its pin at once");
    return err;
}

static enum err open_at(struct engine *e, const Etcdserverpb__RangeRequest *r, int64_t at,
                        const struct range_way *way, struct range_read **out,
                        struct range_info *info, struct err_ctx *ec)
{
    info->count = 0;
    info->more = false;
    info->n_kvs = 0;
    info->kvs_bytes = 0;
    if (r->range_end.len == 0) {
        return open_one(e, r, at, way, out, info, ec);
    }
    struct range_read *rr = create(e, r, at, way, 0);
    uint64_t work = 0;
    rr->effort = way->effort;
    enum err err = count_keys(rr, way, &info->count, &work, ec);
    if (err != OK || r->count_only || rr->span.empty) {
        unlock(e);
    } else if (is_sorted_range(r) || way->is_fixed) {
        err = open_sorted(rr, way, info, ec);
    } else {
        err = open_walk(rr, way, info, ec);
    }
    if (err != OK) {
        engine_range_close(&rr);
        return err;
    }
    if (rr->left == 0) {
        range_drop_pin(rr);
    }
    /* The range is open, so only what follows it gives up. */
    (void)spend(rr, work + ENGINE_STEP_KEYS + rr->chunk_len / EFFORT_BYTES_PER_UNIT);
    rr->effort = NULL;
    *out = rr;
    return OK;
}

enum err range_open_at(struct engine *e, const Etcdserverpb__RangeRequest *r, int64_t at,
                       const struct range_way *way, struct range_read **out,
                       struct range_info *info, struct err_ctx *ec)
{
    enum err err = open_at(e, r, at, way, out, info, ec);
    if (err != ERR_BUSY && !way->is_previous) { /* after ERR_BUSY it is opened again */
        count(e->metrics.ranges, 1);
    }
    return err;
}

static enum err open_live(struct engine *e, const Etcdserverpb__RangeRequest *r, bool no_wait,
                          uint64_t now_ms, struct effort *effort, struct range_read **out,
                          struct range_info *info, struct err_ctx *ec)
{
    const struct range_way way = {.pins = true,
                                  .no_wait = no_wait,
                                  .field = RANGE_KVS_FIELD,
                                  .effort = effort,
                                  .now_ms = now_ms};
    engine_note_time(e, now_ms);
    lock_read(e);
    int64_t live = atomic_load_explicit(&e->revision, memory_order_acquire);
    int64_t at = r->revision <= 0 ? live : r->revision;
    int64_t compacted = atomic_load_explicit(&e->compact_revision, memory_order_relaxed);
    info->header_revision = live;
    if (at > live || at < compacted) {
        unlock(e);
        return at > live ? err_set(ec, ERR_FUTURE_REV, "revision %lld, live %lld", (long long)at,
                                   (long long)live)
                         : err_set(ec, ERR_COMPACTED, "revision %lld, compacted %lld",
                                   (long long)at, (long long)compacted);
    }
    return range_open_at(e, r, at, &way, out, info, ec);
}

enum err engine_range_open(struct engine *e, const Etcdserverpb__RangeRequest *r, uint64_t now_ms,
                           struct range_read **out, struct range_info *info, struct err_ctx *ec)
{
    return open_live(e, r, false, now_ms, NULL, out, info, ec);
}

enum err engine_range_open_paced(struct engine *e, const Etcdserverpb__RangeRequest *r,
                                 uint64_t now_ms, struct effort *effort, struct range_read **out,
                                 struct range_info *info, struct err_ctx *ec)
{
    return open_live(e, r, false, now_ms, effort, out, info, ec);
}

enum err engine_range_try(struct engine *e, const Etcdserverpb__RangeRequest *r, uint64_t now_ms,
                          struct range_read **out, struct range_info *info, struct err_ctx *ec)
{
    struct effort brief = effort_brief();
    return open_live(e, r, true, now_ms, &brief, out, info, ec);
}

size_t engine_range_sort_bytes(struct engine *e, const Etcdserverpb__RangeRequest *r)
{
    struct span span = span_of(r->key, r->range_end);
    if (!is_sorted_range(r) || r->count_only || span.single || span.empty) {
        return 0;
    }
    lock_read(e);
    int64_t n = index_count(e->index, span.from, span.to, INDEX_LATEST);
    unlock(e);
    n = n < survivors_wanted(r) ? n : survivors_wanted(r);
    return (size_t)(n + 1) * 2 * sizeof(struct range_ref); /* the list, and a copy while it is sorted */
}
