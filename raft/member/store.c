/* store.c - the store's side: what is done with what was applied, and the news about it.
 *
 * The log carries durability, so there is no hurry: whoever plays the store flushes when ENGINE_FLUSH_BYTES are pending or the first of
 * them is ENGINE_FLUSH_MS old. commit_pace.h has the exceptions.
 */
#include "raft/member/internal.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rare.h"
#include "engine/saved_index.h"

/* A peer that checks the hashes of compactions asks again after each, so its interest may lapse. */
#define HASHES_AFTER_QUESTION 3u
#define INDEX_WARNING_PAUSE_MS 600000u

/* --- news from the engine -------------------------------------------------------------------------------- */

static void on_changed(void *arg, struct event_batch *batch)
{
    struct member *m = arg;
    commit_pace_changed(&m->commit_pace, batch);
    ops_changed(m, batch);
}

static void on_stored(void *arg, uint64_t index, uint64_t index_before)
{
    struct news *n = xcalloc(1, sizeof(*n));
    n->head.kind = MEMBER_NEWS_STORED;
    n->index = index;
    n->index_before = index_before;
    member_post(arg, n);
}

static void on_compacted(void *arg, const struct compaction_report *r)
{
    struct member *m = arg;
    rewrite_note_compaction(&m->rewrite, (int64_t)r->deleted_bytes, clock_now_ms(m->cfg.clock));
    measure_compacted(m, r);
    if (atomic_load(&m->n_hashes_asked) > 0) { /* only this thread lowers it */
        atomic_fetch_sub(&m->n_hashes_asked, 1);
    }
    struct news *n = xcalloc(1, sizeof(*n));
    n->head.kind = MEMBER_NEWS_COMPACTED;
    n->revision = r->revision;
    member_post(arg, n);
}

static void on_failed(void *arg, enum err e, const struct err_ctx *ec)
{
    member_fail(arg, e, ec->text);
}

const struct engine_events member_engine_events = {
    .changed = on_changed,
    .stored = on_stored,
    .compacted = on_compacted,
    .failed = on_failed,
};

/* --- serving --------------------------------------------------------------------------------------------------- */

static enum err flush(struct member *m, bool force, bool *more)
{
    struct err_ctx ec = {{0}};
    enum err e = engine_flush(m->engine, force, more, &ec);
    if (e == ERR_BUSY) {
        atomic_store(&m->flush_waits, true);
        e = engine_flush(m->engine, force, more, &ec); /* of what became durable before the line above nobody is told */
    }
    if (e == ERR_BUSY) {
        return e;
    }
    if (e != OK) {
        member_fail(m, e, ec.text);
        *more = false;
    }
    return e;
}

void member_hash_compactions(struct member *m)
{
    atomic_store(&m->n_hashes_asked, HASHES_AFTER_QUESTION);
}

/* The hash of a compaction reads the whole store. etcd computes it in any case, so
 * its operators can expect equal answers from all members. */
static bool wants_compaction_hashes(struct member *m)
{
    const struct member_transport *t = m->cfg.transport;
    bool wants = m->cfg.hashes_compactions || atomic_load(&m->n_hashes_asked) > 0;
    if (wants || t == NULL || t->is_older == NULL) {
        return wants;
    }
    size_t n = 0;
    struct member_info *members = engine_members(m->engine, &n);
    for (size_t i = 0; i < n && !wants; i++) {
        wants = members[i].id != m->cfg.member_id && t->is_older(t->arg, members[i].id);
    }
    free(members);
    return wants;
}

static void save_index(struct member *m)
{
    struct err_ctx ec = {{0}};
    if (engine_save_index(m->engine, &ec) != OK && clock_now_ms(m->cfg.clock) >= m->index_warning_ms) {
        m->index_warning_ms = clock_now_ms(m->cfg.clock) + INDEX_WARNING_PAUSE_MS;
        log_warn(m->cfg.log, "failed to save the index, so the next start may take longer", F_STR("error", ec.text));
    }
}

/* About what so many plain bytes take in the file, if they compress as the rest of the store does. */
static int64_t stored_bytes_of(const struct member *m, size_t plain_bytes)
{
    struct backend_stats store = engine_backend_stats(m->engine);
    double share = store.saved_bytes > 0 ? (double)store.in_use_bytes / (double)backend_plain_bytes(store) : 1;
    return (int64_t)((double)plain_bytes * share);
}

enum err member_store_flush(struct member *m, bool force, bool *more)
{
    size_t pending_bytes = engine_pending_bytes(m->engine);
    bool compacts = engine_compact_revision(m->engine) > engine_physical_compact_revision(m->engine);
    atomic_store(&m->disk.commit_since_ms, clock_now_ms(m->cfg.clock));
    enum err e = ERR_NO_SPACE; /* the log keeps what is pending */
    *more = true;
    engine_hash_compactions(m->engine, wants_compaction_hashes(m));
    if (reserve_make_room(m, compacts || m->defrag.is_running)) {
        e = flush(m, force, more);
        member_store_watch(m);
    }
    RARE_IF(e == ERR_NO_SPACE, "a commit waits for room on the disk");
    if (e == OK) {
        history_note(m);
        duties_bounded_save(m);
        rewrite_note_commit(&m->rewrite, stored_bytes_of(m, pending_bytes));
    }
    atomic_store(&m->disk.commit_since_ms, 0);
    if (e != OK && e != ERR_BUSY) {
        defrag_cancel(m, e == ERR_NO_SPACE ? ERR_NO_DISK : e); /* the commit needs the copy's room */
    } else if (e == OK && m->defrag.is_running) {
        defrag_step(m, pending_bytes);
    } else if (e == OK && !force && !*more) {
        rewrite_if_due(m);
    }
    if (e == OK) {
        size_t search_bytes = (size_t)engine_backend_stats(m->engine).last_search_bytes;
        atomic_store(&m->commit_pace.search_bytes, MIN(search_bytes, m->budgets.flush_bytes));
        save_index(m);
    } else if (e == ERR_NO_SPACE) {
        engine_drop_saved_index(m->engine); /* it is only a cache, and the commit needs its room */
    }
    m->saves_index = e == OK && engine_is_saving_index(m->engine);
    return e;
}

bool member_store_is_busy(const struct member *m)
{
    return m->defrag.is_running || m->saves_index;
}

void member_store_stop(struct member *m)
{
    defrag_cancel(m, ERR_STOPPED);
}

void store_answer(struct member_op *op, enum err e)
{
    op->err = e;
    op->node.next = NULL;
    if (op->port != NULL) {
        op->port->answered(op->port->arg, op, op, 1);
    } else if (op->done != NULL) {
        op->done(op);
    }
}

static void install(struct member *m, struct member_op *op, enum err e)
{
    struct err_ctx ec = {{0}};
    if (e == OK) {
        defrag_cancel(m, OK); /* the snapshot's store has no free space */
        engine_drop_saved_index(m->engine);
        m->saves_index = false;
        rewrite_note_new_file(&m->rewrite);
        e = staged_install(op->staged, &ec);
    }
    if (e != OK) {
        log_error(m->cfg.log, "failed to install a snapshot", F_STR("error", ec.text[0] != '\0' ? ec.text : err_text(e)));
    }
    op->err = e;
    struct news *n = xcalloc(1, sizeof(*n));
    n->head.kind = MEMBER_NEWS_INSTALLED;
    n->op = op;
    member_post(m, n);
}

void member_store_serve(struct member *m, struct member_op *op, enum err flushed)
{
    if (op->kind == MEMBER_INSTALL) {
        install(m, op, flushed);
    } else if (op->kind == MEMBER_DEFRAG && flushed == OK) {
        defrag_request(m, op);
    } else {
        store_answer(op, flushed);
    }
}
