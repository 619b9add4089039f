/* doubt.c - see doubt.h.
 *
 *   founder ── takes part in the first election, or hears the first leader ──► none
 *   founder ── learns that the cluster has had a leader ──► lost
 *   any     ── a leader counts on entries that are not here ──► lost
 *   lost    ── a quorum without it confirms a leader, and it catches up ──► none
 *   any     ── a leader contradicts a committed entry ──► forked
 */
#include "raft/core/doubt.h"

#include "base/rare.h"
#include "raft/core/internal.h"

/* Up to this many voters, a quorum without this member consists of all the others. */
#define ALL_CONFIRM_VOTERS_MAX 3u

uint64_t raft_doubt_vote(enum raft_doubt doubt)
{
    ASSERT(doubt != RAFT_DOUBT_NONE);
    return RAFT_LOCAL_APPLY - (uint64_t)doubt;
}

enum raft_doubt raft_doubt_of_vote(uint64_t vote)
{
    uint64_t number = RAFT_LOCAL_APPLY - vote;
    bool is_state =
        number == RAFT_DOUBT_FOUNDER || number == RAFT_DOUBT_LOST || number == RAFT_DOUBT_FORKED;
    return is_state ? (enum raft_doubt)number : RAFT_DOUBT_NONE;
}

enum raft_doubt raft_doubt(const struct raft *r)
{
    return r->doubt.kind;
}

bool raft_doubt_refilling(const struct raft *r)
{
    return r->doubt.first_term != 0;
}

bool raft_is_pair(const struct raft *r, uint64_t other)
{
    const struct raft_conf_state *conf = &r->tracker.conf;
    bool pair = conf->voters.n == 2 && conf->voters_outgoing.n == 0 && r->log.snapshot == NULL &&
                raft_ids_has(&conf->voters, r->id) && raft_ids_has(&conf->voters, other);
    for (uint64_t i = r->log.applied + 1; pair && i <= raft_log_last(&r->log); i++) {
        pair = raft_log_at(&r->log, i)->type == RAFT_ENTRY_NORMAL;
    }
    return pair;
}

static bool asks_for_vote(const struct raft_message *m)
{
    return m->type == RAFT_MSG_PRE_VOTE || m->type == RAFT_MSG_VOTE;
}

static bool is_from_leader(const struct raft_message *m)
{
    return m->type == RAFT_MSG_APP || m->type == RAFT_MSG_HEARTBEAT || m->type == RAFT_MSG_SNAP;
}

/* ---- changes of state ---- */

static void begin(struct raft *r, enum raft_doubt kind)
{
    r->doubt = (struct raft_doubt_state){.kind = kind, .nonce = raft_random(r)};
    raft_become_follower(r, r->term, RAFT_NONE);
    raft_positions_ask(r, true);
}

/* Makes this a full member again. It may have voted in the current term and forgotten that, so it
 * records a vote for itself, which keeps it from voting for another. A founder has no earlier
 * votes. */
static void end(struct raft *r)
{
    if (r->vote == RAFT_NONE && r->doubt.kind != RAFT_DOUBT_FOUNDER) {
        r->vote = r->id;
    }
    r->doubt = (struct raft_doubt_state){.kind = RAFT_DOUBT_NONE};
}

void raft_doubt_restore(struct raft *r)
{
    enum raft_doubt kind = raft_doubt_of_vote(r->vote);
    if (kind != RAFT_DOUBT_NONE) {
        r->vote = RAFT_NONE;
        begin(r, kind);
    }
}

void raft_doubt_voted(struct raft *r)
{
    if (r->doubt.kind == RAFT_DOUBT_FOUNDER) {
        end(r);
    }
}

/* ---- evidence ---- */

static bool differs_from_committed(const struct raft *r, uint64_t index, uint64_t term)
{
    return index > r->log.base_index && index <= r->log.committed &&
           !raft_log_matches(&r->log, index, term);
}

/* Whether `m` shows that this member has committed entries that the sender's cluster lacks. `m` is
 * from a leader of this term or a later one. */
static bool shows_fork(const struct raft *r, const struct raft_message *m)
{
    if (r->role == RAFT_LEADER && raft_tracker_is_singleton(&r->tracker) &&
        raft_ids_has(&r->tracker.conf.voters, r->id)) {
        return true; /* a sole voter's own cluster cannot have another leader */
    }
    if (m->type != RAFT_MSG_APP) {
        return false;
    }
    bool differs = differs_from_committed(r, m->index, m->log_term);
    for (size_t i = 0; !differs && i < m->n_entries && m->index + i < r->log.committed; i++) {
        differs = differs_from_committed(r, m->entries[i].index, m->entries[i].term);
    }
    return differs;
}

/* Whether the leader counts on an acknowledgement that this member has forgotten. A heartbeat's
 * commit index is never above what the receiver has acknowledged in that term. So it must be 0 in a
 * term that this member has not seen, and the log must match the leader's up to the highest such
 * index (`credited`). */
static bool shows_loss(const struct raft *r, const struct raft_message *m)
{
    if (m->type == RAFT_MSG_HEARTBEAT) {
        return m->term > r->term && m->commit > 0;
    }
    return m->type == RAFT_MSG_APP && m->term == r->term && m->index > r->log.committed &&
           m->index <= r->credited && !raft_log_matches(&r->log, m->index, m->log_term);
}

bool raft_doubt_contradicts(const struct raft *r, const struct raft_message *m)
{
    return r->config.detects_loss && is_from_leader(m) && m->term >= r->term &&
           (shows_fork(r, m) || shows_loss(r, m));
}

void raft_doubt_contradicted(struct raft *r, const struct raft_message *m)
{
    begin(r, shows_fork(r, m) ? RAFT_DOUBT_FORKED : RAFT_DOUBT_LOST);
}

void raft_doubt_fork(struct raft *r)
{
    begin(r, RAFT_DOUBT_FORKED);
}

/* ---- a founder ---- */

/* Decides from `m` whether the cluster is really new. The first leader's append follows directly on
 * the founding entries, which have term 1. Any later leader or candidate names an entry of a higher
 * term, which shows that the cluster has run before. */
static void judge_founding(struct raft *r, const struct raft_message *m)
{
    bool history = m->log_term > RAFT_FOUNDING_TERM;
    if (m->type == RAFT_MSG_SNAP || (history && (m->type == RAFT_MSG_APP || asks_for_vote(m)))) {
        begin(r, RAFT_DOUBT_LOST);
    } else if (m->type == RAFT_MSG_APP && m->term >= r->term) {
        end(r);
    }
}

/* ---- a lost member ---- */

void raft_doubt_renew_leader(struct raft *r, uint64_t leader, uint64_t term)
{
    /* The election has no pre-votes, so it may begin only right above the leader's term. */
    bool suspect = r->lost_index != 0 || raft_doubt_refilling(r);
    if (r->config.detects_loss && suspect && r->leader == RAFT_NONE && r->term == term + 1) {
        struct raft_message *m = raft_message_create(RAFT_MSG_TIMEOUT_NOW, 0);
        m->to = leader;
        raft_send(r, m);
    }
}

static struct slice nonce_of(const struct raft *r)
{
    return slice_of(&r->doubt.nonce, sizeof(r->doubt.nonce));
}

/* Follows no leader below `term` from now on. A `leader` that is below it is deposed. */
static void follow_from(struct raft *r, uint64_t term, uint64_t leader)
{
    struct raft_doubt_state *d = &r->doubt;
    d->first_term = term > r->term ? term : r->term;
    raft_become_follower(r, d->first_term, RAFT_NONE);
    if (leader != RAFT_NONE && d->first_term > d->confirmed_term) {
        raft_doubt_renew_leader(r, leader, d->confirmed_term);
    }
}

/* The leader has been confirmed. If it may have a record of forgotten acknowledgements, it would
 * never send those entries again, so only a later term will do. A member without entries to which
 * it has credited none, such as a new one, just follows it. */
static void take_confirmation(struct raft *r, const struct raft_message *m)
{
    struct raft_doubt_state *d = &r->doubt;
    bool is_unknown = !d->is_credited && raft_log_last_term(&r->log) <= RAFT_FOUNDING_TERM;
    d->confirmed_term = m->term;
    d->read_index = m->index;
    follow_from(r, m->term + (is_unknown ? 0u : 1u), m->from);
    if (d->first_term == m->term) {
        RARE("an empty member follows without an election");
        /* The leader sends entries once it has an answer, and need not wait for its next tick. */
        raft_handle_heartbeat(r, &(struct raft_message){.from = m->from});
    }
}

/* Asks the leader for a read index, which it gives only after a quorum has answered its heartbeats.
 * A lost member answers no heartbeat, so it is not in that quorum. Each question causes new
 * heartbeats, so it asks only once a tick, to avoid a loop. */
static void seek_leader(struct raft *r, const struct raft_message *m)
{
    struct raft_doubt_state *d = &r->doubt;
    d->is_credited = d->is_credited || (m->type == RAFT_MSG_HEARTBEAT && m->commit > 0);
    if (m->type == RAFT_MSG_HEARTBEAT && d->asked != m->from) {
        struct raft_message *question = raft_message_create(RAFT_MSG_READ_INDEX, 1);
        question->to = m->from;
        question->entries[0].data = buf_copy(nonce_of(r));
        raft_send(r, question);
        d->asked = m->from;
    } else if (m->type == RAFT_MSG_READ_INDEX_RESP && m->n_entries == 1 &&
               slice_eq(buf_slice(m->entries[0].data), nonce_of(r))) {
        take_confirmation(r, m);
    }
}

/* Whether a lost member may act on `m`. */
static bool lost_admits(struct raft *r, const struct raft_message *m)
{
    if (asks_for_vote(m)) {
        /* If there are only two voters, the other one is part of every quorum and so has every
         * committed entry. It is therefore safe to vote for it. */
        bool pair = (m->reject_hint & RAFT_HINT_PAIR) != 0;
        if (pair && m->type == RAFT_MSG_VOTE && m->term > r->term) {
            RARE("a member without its log votes in a pair");
            r->doubt.first_term = m->term;
        }
        return pair;
    }
    if (raft_doubt_refilling(r)) {
        return true;
    }
    seek_leader(r, m);
    return false;
}

static bool is_refilled(const struct raft *r)
{
    const struct raft_doubt_state *d = &r->doubt;
    uint64_t durable = raft_durable_index(r);
    uint64_t index = r->log.applied < durable ? r->log.applied : durable;
    return raft_doubt_refilling(r) && index >= d->read_index &&
           raft_term_of(r, index) >= d->first_term;
}

/* Whether a candidate may hold a forgotten vote of this member for the term after the confirmed
 * one. It would have to be a voter outside the confirming quorum. No one asks a learner. */
static bool may_vote_twice(const struct raft *r)
{
    const struct raft_conf_state *conf = &r->tracker.conf;
    return r->term == r->doubt.confirmed_term && !r->is_learner &&
           conf->voters.n + conf->voters_outgoing.n > ALL_CONFIRM_VOTERS_MAX &&
           !raft_positions_all_in_term(r);
}

bool raft_doubt_may_be_ahead(const struct raft *r)
{
    return r->doubt.kind == RAFT_DOUBT_FOUNDER ||
           (r->doubt.kind == RAFT_DOUBT_LOST && r->term == r->doubt.confirmed_term);
}

void raft_doubt_review(struct raft *r)
{
    if (r->doubt.kind == RAFT_DOUBT_LOST && is_refilled(r) && !may_vote_twice(r)) {
        RARE("a lost log is refilled");
        end(r);
        raft_positions_ask(r, false);
    }
}

/* ---- events ---- */

bool raft_doubt_admits(struct raft *r, const struct raft_message *m)
{
    if (m->from == r->id || m->from == RAFT_LOCAL_APPEND) {
        return true;
    }
    if (r->doubt.kind == RAFT_DOUBT_FOUNDER) {
        judge_founding(r, m);
    }
    raft_positions_hear(r, m);
    if (r->doubt.kind == RAFT_DOUBT_FORKED || raft_is_position(m) ||
        (asks_for_vote(m) && !raft_positions_support(r, m->log_term, m->index))) {
        return false;
    }
    return r->doubt.kind != RAFT_DOUBT_LOST || lost_admits(r, m);
}

void raft_doubt_followed(struct raft *r, uint64_t commit)
{
    if (r->positions.asks && r->doubt.kind == RAFT_DOUBT_NONE &&
        raft_log_matches(&r->log, commit, r->term)) {
        raft_positions_ask(r, false);
    }
}

/* A member that has caught up, but does not hear every voter, ends the confirmed term. Its vote in
 * the next one then counts as spent. */
void raft_doubt_tick(struct raft *r)
{
    struct raft_doubt_state *d = &r->doubt;
    d->asked = RAFT_NONE;
    raft_doubt_review(r);
    if (d->kind == RAFT_DOUBT_LOST && is_refilled(r) &&
        ++d->refilled_ticks > r->config.election_ticks) {
        RARE("a member that has caught up spends its next vote");
        follow_from(r, d->confirmed_term + 1, r->leader);
        end(r);
    }
}
