/* defrag.c - see defrag.h. */
#include "raft/member/defrag.h"

#include "raft/member/compression.h"
#include "raft/member/internal.h"

static void answer_all(struct member_op **list, enum err e)
{
    while (*list != NULL) {
        struct member_op *op = *list;
        *list = op->list_next;
        op->list_next = NULL;
        store_answer(op, e);
    }
}

/* Whether the disk would still be at SPACE_AMPLE after `n_bytes` more are written, judged by the
 * last measurement. */
static bool has_room_after(const struct member *m, int64_t n_bytes)
{
    const struct space left = {.disk_bytes = atomic_load(&m->disk.disk_bytes) - n_bytes,
                               .reusable_bytes = atomic_load(&m->disk.reusable_bytes)};
    return !atomic_load(&m->disk.measured) || space_level(&left, SPACE_AMPLE) == SPACE_AMPLE;
}

static void keep_compressed(struct member *m, enum format_choice obstacle)
{
    compression_keep(m, obstacle);
    for (struct member_op *op = m->defrag.served; op != NULL; op = op->list_next) {
        op->obstacle = format_obstacle_text(obstacle);
    }
}

/* Decides whether a requested copy makes the store plain. One that is given up has cost time for
 * nothing, so only a request with must_convert tries against the estimate, or after such a copy.
 * The others may come from a script or a loop that only wants space back. */
static void choose_form(struct member *m)
{
    struct defrag *d = &m->defrag;
    m->former_plain_bytes = 0;
    const struct format_facts facts = compression_facts(m);
    if (facts.wants_compression || !facts.is_compressed) {
        (void)member_review_compression(m);
        return;
    }
    bool must_convert = false;
    for (const struct member_op *op = d->served; op != NULL; op = op->list_next) {
        must_convert |= op->must_convert;
    }
    enum format_choice advice = d->obstacle != CHOICE_PLAIN ? d->obstacle : format_choose(&facts);
    if (must_convert || advice == CHOICE_PLAIN) {
        d->limit = format_plain_limit(&facts);
        d->obstacle = CHOICE_PLAIN;
        engine_set_compression(m->engine, false);
    } else {
        keep_compressed(m, advice);
    }
}

/* If a plain copy ends early for another reason than its size, the estimate decides again whether
 * new values are compressed. */
static void end_copy(struct member *m, bool is_complete)
{
    if (m->defrag.limit.bytes != 0 && !is_complete) {
        (void)member_review_compression(m);
    }
    m->defrag.limit = (struct format_limit){0};
    m->defrag.is_running = false;
}

static void begin(struct member *m)
{
    struct defrag *d = &m->defrag;
    d->is_running = true;
    d->served = d->waiting;
    d->waiting = NULL;
    d->before = engine_backend_stats(m->engine);
    d->began_ns = clock_now_ns(m->cfg.clock);
    /* Only a defragmentation that a client has requested may decompress the store, because plain
     * values take several times the space. */
    if (d->served != NULL) {
        choose_form(m);
    }
    (void)reserve_make_room(m, true); /* a copy that does not fit fails harmlessly */
    d->had_room = has_room_after(m, DEFRAG_STEP_BYTES);
    rewrite_note_new_file(&m->rewrite);
    announce_defragment_begun(m, d->before);
}

/* Copies one step, or cancels the copy if it would make the disk run short. All members may be
 * copying at once, and would then raise the NOSPACE alarm. But if the disk was short already when
 * the copy began, the copy is what frees space, so it may use all that is left. */
static enum err take_step(struct member *m, size_t committed_bytes, bool *done, struct err_ctx *ec)
{
    int64_t step_bytes = (int64_t)(DEFRAG_STEP_BYTES + 2 * committed_bytes);
    if (m->defrag.had_room && !engine_defrag_is_placed(m->engine) &&
        !has_room_after(m, step_bytes)) {
        engine_defrag_cancel(m->engine);
        *done = true;
        return err_set(ec, ERR_NO_DISK, "the disk is full: it has no room for a copy of the store");
    }
    return engine_defrag_step(m->engine, DEFRAG_STEP_BYTES, m->defrag.limit.bytes, done, ec);
}

void defrag_step(struct member *m, size_t committed_bytes)
{
    struct defrag *d = &m->defrag;
    struct err_ctx ec = {{0}};
    bool done = false;
    enum err e = take_step(m, committed_bytes, &done, &ec);
    if (!done) {
        return;
    }
    if (d->limit.bytes != 0 && (e == ERR_NO_SPACE || e == ERR_NO_DISK)) {
        /* The requests still want their space back, so the next step begins a compressed copy. */
        d->obstacle = e == ERR_NO_DISK ? CHOICE_KEPT_FOR_DISK : d->limit.obstacle;
        d->limit = (struct format_limit){0};
        keep_compressed(m, d->obstacle);
        return;
    }
    if (e == OK) {
        /* What compactions have removed during the copy is not in the new file either. */
        rewrite_note_new_file(&m->rewrite);
        announce_defragment_done(m, d->before, d->began_ns);
    } else {
        log_error(m->cfg.log, "failed to defragment the store", F_STR("error", ec.text));
    }
    end_copy(m, e == OK);
    answer_all(&d->served, e);
    if (d->waiting != NULL) {
        RARE("a request waits for the next defragmentation");
        begin(m);
    }
}

void defrag_begin(struct member *m)
{
    begin(m);
    defrag_step(m, 0);
}

void defrag_request(struct member *m, struct member_op *op)
{
    op->list_next = m->defrag.waiting;
    m->defrag.waiting = op;
    if (!m->defrag.is_running) {
        defrag_begin(m);
    }
}

void defrag_cancel(struct member *m, enum err e)
{
    struct defrag *d = &m->defrag;
    if (!d->is_running) {
        return;
    }
    log_warn(m->cfg.log, "gave up defragmenting the store",
             F_STR("reason", e == OK ? "a snapshot replaces it" : err_text(e)));
    engine_defrag_cancel(m->engine);
    end_copy(m, false);
    answer_all(&d->served, e);
    answer_all(&d->waiting, e);
}
