/* positions.c - see positions.h.
 *
 * A position travels as a MsgPreVote of the sender's own term. etcd and release 0.7 give no position
 * in return, but they do answer it. That shows that they are still there, and so a position from
 * their own requests for votes stays binding.
 */
#include "raft/core/positions.h"

#include "raft/core/internal.h"

#define QUESTIONS_PER_TIMEOUT 5u

bool raft_is_position(const struct raft_message *m)
{
    return m->type == RAFT_MSG_PRE_VOTE && (m->reject_hint & RAFT_HINT_POSITION) != 0;
}

static bool is_beyond(const struct raft_position *p, uint64_t term, uint64_t index)
{
    return p->term > term || (p->term == term && p->index > index);
}

static bool is_other_voter(const struct raft *r, const struct raft_progress *p)
{
    return p->id != r->id && !p->is_learner;
}

static size_t find(const struct raft_positions *all, uint64_t id)
{
    size_t i = 0;
    while (i < all->n && all->of[i].id != id) {
        i++;
    }
    return i;
}

/* The record of `id`, which is added if need be. NULL if the table is full. */
static struct raft_position *record_of(struct raft_positions *all, uint64_t id)
{
    size_t i = find(all, id);
    if (i == ARRAY_LEN(all->of)) {
        return NULL;
    }
    if (i == all->n) {
        all->of[all->n++] = (struct raft_position){.id = id};
    }
    return &all->of[i];
}

/* ---- deciding ---- */

static uint64_t best_beyond(const struct raft *r, uint64_t term, uint64_t index)
{
    const struct raft_positions *all = &r->positions;
    uint64_t best = RAFT_NONE;
    for (size_t i = 0; i < all->n; i++) {
        const struct raft_position *p = &all->of[i];
        if (all->ticks < p->binds_until && is_beyond(p, term, index)) {
            best = p->id;
            term = p->term;
            index = p->index;
        }
    }
    return best;
}

static bool awaits_answer(const struct raft *r)
{
    const struct raft_positions *all = &r->positions;
    for (size_t i = 0; all->ticks <= r->config.election_ticks && i < r->tracker.n; i++) {
        size_t at = find(all, r->tracker.p[i].id);
        if (is_other_voter(r, &r->tracker.p[i]) && (at == all->n || !all->of[at].has_answered)) {
            return true;
        }
    }
    return false;
}

bool raft_positions_support(const struct raft *r, uint64_t term, uint64_t index)
{
    return !r->positions.asks || (!awaits_answer(r) && best_beyond(r, term, index) == RAFT_NONE);
}

uint64_t raft_member_ahead(const struct raft *r)
{
    return best_beyond(r, raft_log_last_term(&r->log), raft_log_last(&r->log));
}

/* ---- asking and answering ---- */

/* The message waits for the log like a promise. A member whose log hangs cannot be elected, and so
 * falls silent here. */
static void send_position(struct raft *r, uint64_t to, uint64_t hint)
{
    struct raft_message *m = raft_message_create(RAFT_MSG_PRE_VOTE, 0);
    m->from = r->id;
    m->to = to;
    m->term = r->term > 0 ? r->term : RAFT_FOUNDING_TERM;
    m->reject_hint = RAFT_HINT_POSITION | hint;
    if (raft_is_eligible(r)) {
        m->index = raft_log_last(&r->log);
        m->log_term = raft_log_last_term(&r->log);
    }
    raft_push_message(&r->after, m);
}

/* Answers, and makes up for the time that the asker's wait may cost the election. The asker may have
 * ignored this member's request meanwhile, so a pre-candidate repeats that at its next tick. And if
 * the asker is behind, fewer members can win, so one that has just started too takes the shortest
 * timeout. It does not do so later, because only random timeouts end a series of split votes. */
static void answer(struct raft *r, const struct raft_message *question)
{
    send_position(r, question->from, 0);
    bool has_just_started = r->positions.asks && r->positions.ticks <= r->config.election_ticks;
    if (r->role == RAFT_PRE_CANDIDATE && r->election_elapsed < r->election_timeout) {
        r->election_elapsed = r->election_timeout;
    } else if (has_just_started && question->index != 0 &&
               !raft_log_up_to_date(&r->log, question->index, question->log_term)) {
        r->election_timeout = r->config.election_ticks;
    }
}

void raft_positions_hear(struct raft *r, const struct raft_message *m)
{
    if (raft_is_position(m) && (m->reject_hint & RAFT_HINT_QUESTION) != 0) {
        answer(r, m);
    }
    struct raft_position *p = r->positions.asks ? record_of(&r->positions, m->from) : NULL;
    if (p == NULL) {
        return;
    }
    p->binds_until = r->positions.ticks + r->config.election_ticks;
    if (m->type == RAFT_MSG_PRE_VOTE || m->type == RAFT_MSG_VOTE) {
        p->has_answered = true;
        p->term = m->log_term;
        p->index = m->index;
    }
    /* The leader that this member follows may have been deposed by an election that it forgot. */
    if (raft_is_position(m) && m->term > r->term && r->doubt.kind == RAFT_DOUBT_NONE &&
        m->log_term > r->term) {
        raft_become_follower(r, m->term, RAFT_NONE);
    }
}

void raft_report_gone(struct raft *r, uint64_t id)
{
    struct raft_position *p = r->positions.asks ? record_of(&r->positions, id) : NULL;
    if (p != NULL) {
        p->has_answered = true;
        p->binds_until = 0;
    }
}

void raft_positions_ask(struct raft *r, bool asks)
{
    r->positions.asks = asks;
    r->positions.ticks = 0;
    r->positions.n = 0;
}

void raft_positions_tick(struct raft *r)
{
    uint32_t period = (r->config.election_ticks - 1) / QUESTIONS_PER_TIMEOUT + 1;
    if (!r->positions.asks || r->positions.ticks++ % period != 0) {
        return;
    }
    for (size_t i = 0; i < r->tracker.n; i++) {
        if (is_other_voter(r, &r->tracker.p[i])) {
            send_position(r, r->tracker.p[i].id, RAFT_HINT_QUESTION);
        }
    }
}
