/* defrag.c - see defrag.h. */
#include "raft/member/defrag.h"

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

static void begin(struct member *m)
{
    struct defrag *d = &m->defrag;
    d->is_running = true;
    d->served = d->waiting;
    d->waiting = NULL;
    d->before = engine_backend_stats(m->engine);
    d->began_ns = clock_now_ns(m->cfg.clock);
    (void)reserve_make_room(m, true); /* a copy that does not fit fails harmlessly */
    rewrite_note_new_file(&m->rewrite);
    announce_defragment_begun(m, d->before);
}

void defrag_step(struct member *m)
{
    struct defrag *d = &m->defrag;
    struct err_ctx ec = {{0}};
    bool done = false;
    enum err e = engine_defrag_step(m->engine, DEFRAG_STEP_BYTES, &done, &ec);
    if (!done) {
        return;
    }
    if (e == OK) {
        announce_defragment_done(m, d->before, d->began_ns);
    } else {
        log_error(m->cfg.log, "failed to defragment the store", F_STR("error", ec.text));
    }
    d->is_running = false;
    answer_all(&d->served, e);
    if (d->waiting != NULL) {
        RARE("a request waits for the next defragmentation");
        begin(m);
    }
}

void defrag_begin(struct member *m)
{
    begin(m);
    defrag_step(m);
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
    d->is_running = false;
    answer_all(&d->served, e);
    answer_all(&d->waiting, e);
}
