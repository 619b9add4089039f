/* apply.c - committed entries into the engine.
 *
 * Raft hands out a bounded number of bytes; they wait here when the store is too far behind or an entry needs cold records, so that the rest of the loop
 * (heartbeats, votes) goes on. For the same reason each entry is applied as a job, which pauses after a step of effort (engine/effort.h). A turn
 * ends between two steps or entries when its time is over, and the next one goes on.
 */
#include "raft/member/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/crash.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "base/rare.h"
#include "engine/large_reply.h"

#define ENTRY_PREFETCH_BYTES 1536u /* of the next entry, while one is applied */
#define COMPACT_ENTRIES_MIN THRESHOLD(100u, 4u) /* fewer are not worth dropping from raft's log */
#define ANSWER_EVERY THRESHOLD(512u, 4u) /* entries applied before answers are handed on */

/* Entries are borrowed from raft, and a configuration change calls back into raft: so they are copied. */
void apply_push(struct member *m, const struct raft_entry *entries, size_t n)
{
    struct apply_queue *q = &m->apply;
    if (n == 0) {
        return;
    }
    if (q->first > 0 && q->n == 0) {
        q->first = 0;
    }
    if (q->first + q->n + n > q->cap) {
        if (q->n > 0) {
            RARE("the apply queue moves to the front of its array");
            memmove(q->v, q->v + q->first, q->n * sizeof(*q->v));
        }
        q->first = 0;
        if (q->n + n > q->cap) {
            q->cap = 2 * (q->n + n);
            q->v = xrealloc(q->v, q->cap * sizeof(*q->v));
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct raft_entry *e = &q->v[q->first + q->n++];
        *e = entries[i];
        if (e->data != NULL) {
            (void)buf_ref(e->data);
        }
    }
}

void apply_drop(struct member *m, uint64_t up_to)
{
    struct apply_queue *q = &m->apply;
    while (q->n > 0 && q->v[q->first].index <= up_to) {
        buf_unref(&q->v[q->first].data);
        q->first++;
        q->n--;
    }
}

static inline bool awaits_log(const struct member *m)
{
    const struct apply_queue *q = &m->apply;
    return q->n > 0 && q->v[q->first].type != RAFT_ENTRY_NORMAL && removal_awaits_log(m, &q->v[q->first]);
}

static inline bool has_entry(const struct member *m)
{
    return m->apply.n > 0 && !m->apply.warming && engine_pending_bytes(m->engine) < m->budgets.tail_bytes && !awaits_log(m);
}

static inline bool may_step(const struct member *m)
{
    const struct long_work *w = &m->work;
    return w->job.is_paused || ((w->ops.first != NULL || has_entry(m)) && !m->installing && w->install == NULL);
}

bool apply_may(const struct member *m)
{
    return may_step(m);
}

static bool op_is_next(const struct member *m)
{
    const struct long_work *w = &m->work;
    if (w->job.is_paused) {
        return w->op != NULL;
    }
    return w->ops.first != NULL && (!has_entry(m) || m->apply.v[m->apply.first].index > w->entries_first_to);
}

void apply_warmed(struct member *m)
{
    cold_deinit(&m->apply.cold);
    m->apply.warming = false;
    m->apply.n_warmed++;
}

static bool is_listed(const struct raft_conf_state *c, uint64_t id)
{
    const struct raft_ids *lists[] = {&c->voters, &c->learners, &c->voters_outgoing, &c->learners_next};
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        if (raft_ids_has(lists[i], id)) {
            return true;
        }
    }
    return false;
}

static bool same_ids(const struct raft_ids *a, const struct raft_ids *b)
{
    return a->n == b->n && memcmp(a->id, b->id, a->n * sizeof(a->id[0])) == 0;
}

/* Raft counts quorums by its configuration; restarts and snapshots use the engine's. If they
 * differ, the process ends before the store can make the difference durable. */
static void assert_same_conf(struct member *m, const struct raft_conf_state *conf, uint64_t index)
{
    struct raft_conf_state stored;
    member_engine_conf(m, &stored);
    bool configurations_agree = same_ids(&conf->voters, &stored.voters) &&
                                same_ids(&conf->learners, &stored.learners) &&
                                same_ids(&conf->voters_outgoing, &stored.voters_outgoing) &&
                                same_ids(&conf->learners_next, &stored.learners_next) &&
                                conf->auto_leave == stored.auto_leave;
    if (!configurations_agree) {
        log_fatal(m->cfg.log, "raft and the store disagree about the members; stopping",
                  F_UINT("index", index));
    }
    ASSERT(configurations_agree);
}

/* `err` is what the engine said to it: a change that it refused is none for raft either. */
static void apply_conf_change(struct member *m, const struct raft_entry *e, enum err err)
{
    struct raft_conf_change *cc = xcalloc(1, sizeof(*cc));
    struct raft_conf_state conf;
    struct err_ctx ec = {{0}};
    bool refused = err != OK;
    read_end_shortcut(m);
    if (err == OK) {
        err = raft_conf_change_decode(e->type, buf_slice(e->data), cc);
    }
    if (err == OK) {
        err = raft_apply_conf_change(m->raft, cc, &conf, &ec);
    }
    if (err != OK) {
        log_warn(m->cfg.log, "refused configuration change", F_UINT("index", e->index),
                 F_STR("error", ec.text[0] != '\0' ? ec.text : err_text(err)));
        enum err none = raft_apply_conf_change(m->raft, NULL, &conf, &ec);
        ASSERT(none == OK);
    }
    free(cc);
    assert_same_conf(m, &conf, e->index);
    if (refused) {
        return;
    }
    if (m->cfg.transport != NULL) {
        m->cfg.transport->members_changed(m->cfg.transport->arg);
    }
    if (conf.voters.n > 0 && !is_listed(&conf, m->cfg.member_id) && engine_member_removed(m->engine, m->cfg.member_id)) {
        removal_applied(m);
    }
}

static void answer_applied(struct member *m, struct apply_result *r)
{
    if (r->over_quota) {
        member_raise_nospace(m);
    }
    struct member_op *op = r->request_id == 0 ? NULL : waiter_take(m, r->request_id);
    if (op == NULL) {
        buf_unref(&r->body);
        large_reply_close(&r->large);
        return;
    }
    op->result = *r;
    if (r->compacting_to > 0 && r->compacting_to > m->compacted_to) {
        op->revision = r->compacting_to;
        op_list_add(&m->compaction_waits, op);
        return;
    }
    if (!removal_holds_answer(m, op)) {
        member_complete(m, op, r->err);
    }
}

static enum reply_form reply_form(void *arg, uint64_t request_id)
{
    const struct member_op *op = waiter_find(arg, request_id);
    return op == NULL ? REPLY_NONE : op->streams_reply ? REPLY_STREAMED : REPLY_WHOLE;
}

static void run_entry(void *arg, struct effort *effort)
{
    struct member *m = arg;
    struct apply_queue *q = &m->apply;
    const struct raft_entry *e = &q->entry;
    const struct apply_options options = {
        .reply_form = reply_form,
        .arg = m,
        .cold = m->errands.start != NULL && q->n_warmed < MEMBER_WARM_ROUNDS ? &q->cold : NULL,
        .effort = effort,
    };
    struct slice data = buf_slice(q->begins_term ? NULL : e->data);
    q->is_applied = engine_apply_try(m->engine, e->index, e->term, (uint32_t)e->type, data, m->now_ms, &options, &q->result);
}

/* Another thread wrote the entries. Ask for the next one's bytes, and the length of the one after. */
static void prefetch_entries(const struct apply_queue *q)
{
    struct slice next = buf_slice(q->n > 1 ? q->v[q->first + 1].data : NULL);
    prefetch_bytes(next.data, next.len < ENTRY_PREFETCH_BYTES ? next.len : ENTRY_PREFETCH_BYTES);
    prefetch_bytes(q->n > 2 ? q->v[q->first + 2].data : NULL, sizeof(struct buf));
}

/* One step of the first entry. true: it is applied. Otherwise it has paused, or waits for ERRAND_WARM. */
static bool step_entry(struct member *m)
{
    struct apply_queue *q = &m->apply;
    struct paced_job *job = &m->work.job;
    const struct crash_work work = {.activity = CRASH_APPLYING, .index = q->v[q->first].index};
    const struct crash_work *former = crash_set_work(&work);
    if (job->is_paused) {
        (void)paced_job_resume(job);
    } else {
        q->entry = q->v[q->first];
        q->began_ns = m->recent_ns;
        q->n_pauses = 0;
        prefetch_entries(q);
        if (q->entry.term > m->flight.applied_term) {
            flight_new_term(m, q->entry.term);
        }
        q->begins_term = q->entry.term > engine_applied_term(m->engine) && forks_begin_term(m, &q->entry);
        (void)paced_job_start(job, run_entry, m);
    }
    (void)crash_set_work(former);
    m->recent_ns = clock_now_ns(m->cfg.clock);
    if (job->is_paused) {
        q->progress++;
        if (++q->n_pauses == MEMBER_LARGE_ENTRY_PAUSES) {
            log_info(m->cfg.log, "applying a large entry; later writes wait for it", F_UINT("index", q->entry.index));
        }
    } else if (!q->is_applied) {
        q->warming = true;
        m->errands.start(m->errands.arg, ERRAND_WARM);
    }
    return !job->is_paused && q->is_applied;
}

/* Take the applied entry out of the queue, and answer it. Returns whether it concerns the members. */
static bool end_entry(struct member *m)
{
    struct apply_queue *q = &m->apply;
    struct raft_entry e = q->entry;
    struct apply_result r = q->result;
    q->result = (struct apply_result){0};
    q->first++;
    q->n--;
    RARE_IF(q->n_warmed == MEMBER_WARM_ROUNDS, "an entry is applied with cold records");
    q->n_warmed = 0;
    if (!q->begins_term) {
        measure_apply(m, &e, &r, m->recent_ns - q->began_ns);
    }
    if (e.type != RAFT_ENTRY_NORMAL) {
        apply_conf_change(m, &e, r.err);
    }
    if (m->cfg.applied != NULL) {
        m->cfg.applied(m->cfg.arg, &e);
    }
    answer_applied(m, &r);
    /* A publication is the evidence that a member has run, should it lose its directory. */
    bool members = e.type != RAFT_ENTRY_NORMAL || measure_is_publication(measure_kind(buf_slice(e.data)));
    buf_unref(&e.data);
    return members;
}

/* The newest position that is durable and applied: what the store remembers of the log. */
static void set_witness(struct member *m)
{
    uint64_t applied = engine_applied_index(m->engine);
    uint64_t known = applied < m->durable_index ? applied : m->durable_index;
    size_t n = 0;
    while (n < m->n_positions && m->positions[n].index <= known) {
        n++;
    }
    if (n == 0) {
        return;
    }
    const struct wal_position *p = &m->positions[n - 1];
    engine_set_witness(m->engine, p->index, p->term, p->chain);
    /* The newest stays: it may be the log's end for long. */
    memmove(m->positions, m->positions + (n - 1), (m->n_positions - (n - 1)) * sizeof(m->positions[0]));
    m->n_positions -= n - 1;
}

bool apply_snapshot_wanted(const struct member *m)
{
    struct raft_peer peers[RAFT_MEMBERS_MAX];
    size_t n = raft_peers(m->raft, peers, ARRAY_LEN(peers));
    for (size_t i = 0; i < n; i++) {
        if (peers[i].state == RAFT_SNAPSHOT) {
            return true;
        }
    }
    return false;
}

/* Old entries leave memory, except for those that a follower which takes a snapshot will need behind it. */
static void compact_log(struct member *m)
{
    struct raft_status rs;
    raft_status(m->raft, &rs);
    const struct raft_conf_state *conf = raft_conf(m->raft);
    uint64_t keep = conf->voters.n + conf->learners.n > 1 ? m->cfg.catch_up_entries : 0;
    if (rs.log_bytes > m->budgets.catch_up_bytes) { /* as many as fit, by their average size */
        RARE("the entries kept for followers exceed their budget");
        uint64_t n = rs.last_index + 1 - rs.first_index;
        uint64_t fit = n * m->budgets.catch_up_bytes / rs.log_bytes;
        keep = fit < keep ? fit : keep;
    }
    bool has_room = rs.log_bytes < m->budgets.held_bytes;
    if (rs.applied <= keep || (has_room && rs.applied - keep <= rs.first_index + COMPACT_ENTRIES_MIN)) {
        return;
    }
    if (m->hold_log_until_ms == UINT64_MAX && !(rs.role == RAFT_LEADER && apply_snapshot_wanted(m))) {
        m->hold_log_until_ms = m->now_ms + MEMBER_SNAPSHOT_HOLD_MS;
    }
    if (m->now_ms < m->hold_log_until_ms && has_room) {
        RARE("entries are held for a follower that takes a snapshot");
        return;
    }
    RARE_IF(m->now_ms < m->hold_log_until_ms, "held entries exceed their budget");
    raft_compact(m->raft, rs.applied - keep);
}

/* Each call takes at least one step, so that a turn which begins late still makes progress. */
void apply_some(struct member *m)
{
    struct apply_queue *q = &m->apply;
    uint64_t before = engine_applied_index(m->engine);
    uint64_t last = 0;
    bool members = false;
    history_settle(m);
    m->recent_ns = clock_now_ns(m->cfg.clock);
    for (size_t n_applied = 0; m->work.n_turn_pauses < MEMBER_TURN_PAUSES_MAX && may_step(m);) {
        if (op_is_next(m)) {
            long_ops_step(m);
            m->recent_ns = clock_now_ns(m->cfg.clock);
        } else if (step_entry(m)) {
            last = q->entry.index;
            members = end_entry(m) || members;
            if (engine_applied_index(m->engine) < last) {
                break; /* it could not be applied: the owner was told, and the process ends */
            }
            if (++n_applied % ANSWER_EVERY == 0) {
                RARE("answers are handed on in the middle of a turn");
                ops_hand_on(m);
            }
        }
        m->work.n_turn_pauses += m->work.job.is_paused;
        if (m->recent_ns >= m->turn_ends_ns) {
            break;
        }
    }
    if (!m->installing && awaits_log(m)) {
        act_write_held(m);
    }
    RARE_IF(q->n > 0 && !m->installing && !q->warming && !awaits_log(m) && !apply_may(m), "a full tail stops applying");
    if (last == 0) {
        return;
    }
    if (members) {
        history_members_changed(m);
    }
    raft_applied(m->raft, last);
    set_witness(m);
    if (members) { /* a restart must not bring the old members back */
        act_write_held(m);
        failover_turn(m); /* the leader may have been removed, and nothing else need start a turn soon */
    }
    compact_log(m);
    size_t pending = engine_pending_bytes(m->engine);
    int64_t compact_revision = engine_compact_revision(m->engine);
    uint64_t n_entries = engine_applied_index(m->engine) - before;
    if (commit_pace_applied(&m->commit_pace, n_entries, pending, m->now_ms) && pending > 0 && n_entries > 0) {
        /* A compaction begins at once, on every member: it waits only for the commit of its entry. */
        bool compacts = compact_revision > m->compact_kicked;
        m->store.kick(m->store.arg, compacts || pending >= commit_pace_bytes(&m->commit_pace, m->budgets.flush_bytes));
        m->compact_kicked = compact_revision;
    }
}

void apply_finish(struct member *m)
{
    while (m->work.job.is_paused) {
        RARE("a member that stops finishes its job");
        m->work.n_turn_pauses = 0;
        m->turn_ends_ns = 0; /* so nothing else begins */
        apply_some(m);
    }
}
