/* store_compact.c - taking compacted records out of the backend.
 *
 * A pass to revision C deletes each change that a later one with main <= C has replaced, and each
 * tombstone below C. The index names them (removals.h), so the pass reads no other record. It deletes
 * them in the order of their revisions, a bounded number with each commit. A tombstone therefore goes
 * after the changes that it ends, and a crash within a pass brings no deleted key back.
 *
 * Compactions that were applied wait in a queue, and each has a pass of its own, one after the
 * other: so a pass meets exactly what the one before it left, and its hash (compact_hash.c) is the
 * same on every member, however late it runs. A pass begins when the record of its target is
 * committed, and waits while a stepped read is pinned below C. The index itself is compacted to C only
 * after the pass to C has ended.
 *
 *     applied ──► queued ──► committed with a flush ──► hash, if wanted ──► list ──► step ... step
 *                                                      ──► finishedCompactRev = C ──► the index follows
 *
 * Two passes never have a hash, because they do the work of several compactions at once: the one that
 * goes on after a restart (only the last target was committed), and one that was merged because the
 * queue was full. Who is asked for the hash at such a revision hashes what is there, and says so by
 * another compact revision; the corruption check compares only hashes with equal ones.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "base/rare.h"
#include "engine/engine_internal.h"

#define WALKS_PER_STEP THRESHOLD(2048u, 64u) /* pieces of the index's walk between two commits */
#define LOOKUPS THRESHOLD(BACKEND_FIND_MAX, 3u) /* records that the disk reads together */
/* A list of removals, with the room to sort it, takes a quarter of the memory for sorted ranges. It is
 * at most REMOVALS_MAX long, because commits wait while it is sorted. But each list costs a walk of the
 * whole index, so the lists grow beyond both bounds if a pass would need more than LISTS_MAX of them. */
#define SORT_BYTES_PER_REMOVAL (16 * sizeof(struct removal))
#define REMOVALS_MAX THRESHOLD(2u << 20, 6u)
#define LISTS_MAX THRESHOLD(16u, 4u)

void passes_add(struct engine *e, const struct pass *p)
{
    struct pass_queue *q = &e->passes;
    if (q->n < ENGINE_PASSES_MAX) {
        q->v[(q->first + q->n) % ENGINE_PASSES_MAX] = *p;
        q->n++;
        return;
    }
    /* Full: compactions come faster than the disk takes them. The newest two share a pass, so that
     * applying never waits; which they are depends on this member's disk, so the pass has no hash. */
    struct pass *last = &q->v[(q->first + q->n - 1) % ENGINE_PASSES_MAX];
    RARE("two compactions merge into one pass");
    last->target = p->target;
    last->hashable = false;
}

bool compact_due(struct engine *e)
{
    const struct pass_queue *q = &e->passes;
    if (e->compaction.active || !compact_more(e)) {
        return false;
    }
    lock_read(e);
    int64_t target = q->n > 0 ? q->v[q->first].target : INT64_MAX;
    unlock(e);
    return target <= e->stored.compact_revision &&
           pins_clear(&e->pins, target, atomic_load_explicit(&e->now_ms, memory_order_relaxed));
}

bool compact_more(const struct engine *e)
{
    return atomic_load_explicit(&e->compact_revision, memory_order_acquire) >
           atomic_load_explicit(&e->compact_finished, memory_order_relaxed);
}

static void begin_list(struct engine *e)
{
    struct compaction *c = &e->compaction;
    lock_read(e);
    size_t n_least = index_stats(e->index).old_versions / LISTS_MAX;
    unlock(e);
    removals_deinit(&c->list);
    c->list = (struct removals){
        .done = e->compacted_here,
        .target = c->pass.target,
        .after = c->deleted_to,
        .n_max = MAX(MIN(e->sort_bytes_max / SORT_BYTES_PER_REMOVAL, REMOVALS_MAX), n_least),
    };
    c->n_taken = 0;
}

static void begin_pass(struct engine *e)
{
    struct pass_queue *q = &e->passes;
    lock_write(e);
    ASSERT(q->n > 0);
    struct pass pass = q->v[q->first];
    q->first = (q->first + 1) % ENGINE_PASSES_MAX;
    q->n--;
    unlock(e);
    ASSERT(pass.before == atomic_load_explicit(&e->compact_finished, memory_order_relaxed));
    e->compaction = (struct compaction){
        .active = true,
        .pass = pass,
        .hashes = pass.hashable && atomic_load(&e->hashes_compactions),
        .deleted_to = {0, -1},
        .started_ns = now_ns(e),
    };
    begin_list(e);
}

bool compact_has_deleted(const struct engine *e, struct rev rev, int64_t removed_at)
{
    const struct compaction *c = &e->compaction;
    return removed_at <= e->compacted_here ||
           (c->active && removed_at <= c->pass.target && rev_cmp(rev, c->deleted_to) <= 0);
}

static void fill_list(struct engine *e)
{
    struct removals *list = &e->compaction.list;
    for (unsigned i = 0; i < WALKS_PER_STEP && !list->is_complete; i++) {
        lock_read(e);
        bool has_more = removals_walk(list, e->index);
        unlock(e);
        removals_settle(list, !has_more);
    }
    RARE_IF(!list->is_complete, "a compaction's walk of the index takes several steps");
}

/* Take a record out of the digest and the scrub's pass. */
static void account_for(struct engine *e, const struct removal *removal,
                        const struct stored_record *r, struct scrub_pass *scrub)
{
    struct compaction *c = &e->compaction;
    if (removal->stays) {
        /* Not at once: a pass that is resumed after a restart meets this tombstone again. */
        c->staying_sum += r->checksum;
        return;
    }
    if (digest_counts(r->version.mod, removal->tombstone, c->pass.before)) {
        e->digest_history.removing += r->checksum;
    }
    scrub_note_deletion(scrub, r);
    c->deleted_bytes += RECORD_KEY_BYTES + removal->tombstone + r->body.len;
}

/* The list came from the index alone. If that is wrong, it may name a live record of another key. So
 * each record is looked up again, under the key that it has in the store. */
static enum err confirm(struct engine *e, const struct removal *removals,
                        const struct stored_record *records, size_t n, struct err_ctx *ec)
{
    int64_t target = e->compaction.pass.target;
    size_t i = 0;
    lock_read(e);
    for (struct key_version newest; i < n; i++) {
        const struct key_version *v = &records[i].version;
        bool is_known = index_version_at(e->index, records[i].key, target, &newest);
        int order = is_known ? rev_cmp(newest.mod, v->mod) : -1;
        bool stays = order == 0 && (!v->tombstone || v->mod.main == target);
        if (order < 0 || stays != removals[i].stays) {
            break;
        }
    }
    unlock(e);
    return i == n ? OK
                  : err_set(ec, ERR_CORRUPT, "revision %lld_%u differs from the index",
                            (long long)removals[i].main, removals[i].sub);
}

/* Add the next `n` records of the list to the step. Each is verified, because a wrong checksum would
 * spoil the digest. */
static enum err take_records(struct engine *e, const struct store_read *read,
                             struct compact_step *step, size_t n, struct scrub_pass *scrub,
                             struct err_ctx *ec)
{
    const struct backend_ops *ops = store_read_ops(read);
    const struct removal *v = step->removals + step->n_removals;
    uint8_t bytes[LOOKUPS][RECORD_KEY_BYTES_MAX];
    struct slice keys[LOOKUPS];
    struct slice values[LOOKUPS] = {0};
    for (size_t i = 0; i < n; i++) {
        keys[i] = slice_of(bytes[i], record_key_encode(bytes[i], removal_rev(&v[i]), v[i].tombstone));
    }
    if (ops->find_records != NULL) {
        (void)ops->find_records(read->read, keys, n, 0, values); /* only FIND_NO_WAIT can fail */
    }
    struct stored_record records[LOOKUPS];
    for (size_t i = 0; i < n; i++) {
        enum err err = values[i].data != NULL ? OK : ops->get(read->read, BUCKET_KEY, keys[i], &values[i]);
        if (err != OK) {
            return err_set(ec, err == ERR_NOT_FOUND ? ERR_CORRUPT : err,
                           "bucket key: revision %lld_%u cannot be found", (long long)v[i].main, v[i].sub);
        }
        err = stored_record_parse(keys[i], values[i], &records[i], ec);
        if (err != OK) {
            return err;
        }
    }
    enum err err = confirm(e, v, records, n, ec);
    if (err != OK) {
        return err;
    }
    for (size_t i = 0; i < n; i++) {
        account_for(e, &v[i], &records[i], scrub);
        step->n += !v[i].stays;
    }
    step->n_removals += n;
    return OK;
}

static enum err take_step(struct engine *e, const struct store_read *read,
                          struct compact_step *step, struct err_ctx *ec)
{
    struct compaction *c = &e->compaction;
    lock_write(e);
    e->scrub_changes++; /* the scrub now leaves its pass alone, until digest_publish */
    struct scrub_pass scrub = e->scrub_pass;
    unlock(e);
    size_t n_max = MIN(c->list.n - c->n_taken, e->compaction_batch_limit);
    uint64_t bytes_before = c->deleted_bytes;
    enum err err = OK;
    step->removals = n_max > 0 ? c->list.v + c->n_taken : NULL;
    while (err == OK && step->n_removals < n_max &&
           c->deleted_bytes - bytes_before < COMPACT_STEP_BYTES) {
        err = take_records(e, read, step, MIN(n_max - step->n_removals, LOOKUPS), &scrub, ec);
    }
    if (err != OK) {
        return err;
    }
    RARE_IF(step->n_removals == e->compaction_batch_limit, "a compaction step has deleted enough");
    RARE_IF(step->n_removals < n_max, "a compaction step has read enough bytes");
    lock_write(e);
    e->scrub_pass = scrub;
    unlock(e);
    step->finished = c->n_taken + step->n_removals == c->list.n && !c->list.is_cut;
    if (step->finished) {
        e->digest_history.removing += c->staying_sum;
        digest_compacted(&e->digest_history, c->pass.target);
    }
    return OK;
}

/* A small store passes all phases in one step. */
static enum err advance(struct engine *e, const struct store_read *read, struct compact_step *step,
                        struct err_ctx *ec)
{
    struct compaction *c = &e->compaction;
    if (c->hashes && !c->hash.is_complete) {
        enum err err = compact_hash_step(e, read, ec);
        if (err != OK || !c->hash.is_complete) {
            return err;
        }
    }
    fill_list(e);
    return c->list.is_complete ? take_step(e, read, step, ec) : OK;
}

enum err compact_scan(struct engine *e, struct compact_step *step, struct err_ctx *ec)
{
    if (!e->compaction.active) {
        if (!compact_due(e)) {
            return OK;
        }
        begin_pass(e);
    }
    uint64_t now_ms = atomic_load_explicit(&e->now_ms, memory_order_relaxed);
    if (now_ms < e->compaction.rests_until_ms) {
        RARE("a compaction rests between steps");
        return OK;
    }
    e->compaction.rests_until_ms = now_ms + e->compaction_pause_ms;
    struct store_read read = {0};
    uint64_t before = now_ns(e);
    enum err err = store_read_begin(e, &read, ec);
    if (err != OK) {
        return err;
    }
    err = advance(e, &read, step, ec);
    store_read_end(&read);
    observe_ms(e, e->metrics.compact_pause, before);
    return err_wrap(ec, err, "compaction");
}

static enum err delete_records(struct backend *b, const struct compact_step *step,
                               struct err_ctx *ec)
{
    uint8_t *bytes = xalloc(step->n_removals * RECORD_KEY_BYTES_MAX);
    struct slice *keys = xalloc(step->n_removals * sizeof(*keys));
    size_t n = 0;
    for (size_t i = 0; i < step->n_removals; i++) {
        const struct removal *r = &step->removals[i];
        uint8_t *key = bytes + n * RECORD_KEY_BYTES_MAX;
        keys[n] = slice_of(key, record_key_encode(key, removal_rev(r), r->tombstone));
        n += !r->stays;
    }
    enum err err = b->ops->del_records != NULL ? b->ops->del_records(b, keys, n, ec) : OK;
    for (size_t i = 0; b->ops->del_records == NULL && err == OK && i < n; i++) {
        err = b->ops->del(b, BUCKET_KEY, keys[i], ec);
    }
    free(keys);
    free(bytes);
    return err;
}

enum err compact_write(struct engine *e, const struct compact_step *step, struct err_ctx *ec)
{
    struct backend *b = e->home->backend;
    uint8_t key[RECORD_KEY_BYTES_MAX];
    enum err err = step->n_removals > 0 ? delete_records(b, step, ec) : OK;
    if (err == OK && step->finished) {
        size_t len = record_key_encode(key, (struct rev){e->compaction.pass.target, 0}, false);
        err = b->ops->put(b, BUCKET_META, slice_str(ROW_FINISHED_COMPACT), slice_of(key, len),
                          (struct slice){0}, false, ec);
    }
    return err;
}

void compact_done(struct engine *e, const struct compact_step *step)
{
    struct compaction *c = &e->compaction;
    c->n_deleted += step->n;
    count(e->metrics.compacted_keys, step->n);
    if (step->n_removals > 0) {
        c->n_taken += step->n_removals;
        c->deleted_to = removal_rev(&step->removals[step->n_removals - 1]);
    }
    if (!step->finished) {
        if (step->n_removals > 0 && c->n_taken == c->list.n) {
            begin_list(e);
        }
        return;
    }
    c->active = false;
    removals_deinit(&c->list);
    e->compacted_here = c->pass.target;
    observe_ms(e, e->metrics.compact_total, c->started_ns);
    if (e->metrics.compact_last != NULL && e->clock != NULL) {
        gauge_set(e->metrics.compact_last, (double)(clock_wall_ns(e->clock) / 1000000000u));
    }
    const struct compaction_report report = {
        .revision = c->pass.target,
        .before = c->pass.before,
        .took_ns = now_ns(e) - c->started_ns,
        .n_deleted = c->n_deleted,
        .deleted_bytes = c->deleted_bytes,
        .hashed = c->hashes,
        .is_merged = !c->pass.hashable,
        .hash = c->hash.crc,
    };
    atomic_store_explicit(&e->compact_finished, report.revision, memory_order_release);
    if (report.hashed) {
        const struct hash_kv h = {.hash = report.hash,
                                  .compact_revision = report.before,
                                  .hash_revision = report.revision};
        hashes_add(&e->hashes, &h);
    }
    if (e->events != NULL && e->events->compacted != NULL) {
        e->events->compacted(e->events_arg, &report);
    }
}
