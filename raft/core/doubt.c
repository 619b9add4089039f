/* doubt.c - see doubt.h.
 *
 *   founder ── takes part in the first election, or hears the first leader ──► none
 *   founder ── learns that the cluster has had a leader ──► lost
 *   any     ── a leader counts on entries that are not here ──► lost
 *   lost    ── a quorum without it confirms a leader, and it catches up ──► none
 *   lost    ── it catches up, finds that it has never run, and publishes itself ──► none
 *   any     ── a leader contradicts a committed entry ──► forked
 */
#include "raft/core/doubt.h"

#include "base/rare.h"
#include "raft/core/internal.h"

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

bool raft_doubt_seeks_leader(const struct raft *r)
{
    return r->doubt.kind == RAFT_DOUBT_LOST && !r->doubt.is_new && !raft_doubt_refilling(r);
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

/* For a member that has found no sign of a loss, except that it is empty. */
static void begin_empty(struct raft *r, enum raft_doubt kind)
{
    begin(r, kind);
    r->doubt.is_new = kind == RAFT_DOUBT_LOST && !r->config.has_run &&
                      raft_log_last_term(&r->log) <= RAFT_FOUNDING_TERM;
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
        begin_empty(r, kind);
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
        begin_empty(r, RAFT_DOUBT_LOST);
    } else if (m->type == RAFT_MSG_APP && m->term >= r->term) {
        end(r);
    }
}

/* ---- a member that may be new ---- */

bool raft_doubt_is_new(const struct raft *r)
{
    const struct raft_doubt_state *d = &r->doubt;
    return d->is_new && d->check_index != 0 && r->log.applied >= d->check_index;
}

bool raft_doubt_may_be_ahead(const struct raft *r)
{
    return r->doubt.kind == RAFT_DOUBT_FOUNDER || (r->doubt.is_new && !raft_doubt_is_new(r));
}

void raft_doubt_published(struct raft *r)
{
    r->config.has_run = true;
    if (raft_doubt_is_new(r)) {
        RARE("a new member has published itself");
        end(r);
        raft_positions_ask(r, false);
    } else if (r->doubt.is_new) {
        RARE("an empty member finds that it has run");
        begin(r, RAFT_DOUBT_LOST);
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

/* Finds a term in which a quorum without this lost member has confirmed the leader, and moves
 * beyond it. It asks for a read index, which the leader answers only after a quorum has answered
 * its heartbeats. A lost member answers no heartbeat, so it is not in that quorum. Each question
 * causes new heartbeats, so it asks only once a tick, to avoid a loop. */
static void seek_leader(struct raft *r, const struct raft_message *m)
{
    if (m->type == RAFT_MSG_HEARTBEAT && r->doubt.asked != m->from) {
        struct raft_message *question = raft_message_create(RAFT_MSG_READ_INDEX, 1);
        question->to = m->from;
        question->entries[0].data = buf_copy(nonce_of(r));
        raft_send(r, question);
        r->doubt.asked = m->from;
    } else if (m->type == RAFT_MSG_READ_INDEX_RESP && m->n_entries == 1 &&
               slice_eq(buf_slice(m->entries[0].data), nonce_of(r))) {
        r->doubt.first_term = m->term >= r->term ? m->term + 1 : r->term;
        raft_become_follower(r, r->doubt.first_term, RAFT_NONE);
        raft_doubt_renew_leader(r, m->from, m->term);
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
            r->doubt.is_new = false;
        }
        return pair;
    }
    /* The other one of two voters commits nothing in its term without this member. So it has to
     * step down and ask for this member's vote, which it does once nobody answers it. */
    if (r->doubt.is_new && r->doubt.check_index == 0 && m->type == RAFT_MSG_HEARTBEAT &&
        raft_log_last_term(&r->log) == m->term && raft_term_of(r, r->log.committed) != m->term &&
        raft_is_pair(r, m->from)) {
        begin(r, RAFT_DOUBT_LOST);
    }
    if (!raft_doubt_seeks_leader(r)) {
        return true;
    }
    seek_leader(r, m);
    return false;
}

void raft_doubt_review(struct raft *r)
{
    uint64_t durable = raft_durable_index(r);
    uint64_t index = r->log.applied < durable ? r->log.applied : durable;
    if (raft_doubt_refilling(r) && raft_term_of(r, index) >= r->doubt.first_term) {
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
    /* A request for a real vote is refused later, so that this member still enters its term. */
    if (r->doubt.kind == RAFT_DOUBT_FORKED || raft_is_position(m) ||
        (m->type == RAFT_MSG_PRE_VOTE && !raft_positions_support(r, m->log_term, m->index))) {
        return false;
    }
    return r->doubt.kind != RAFT_DOUBT_LOST || lost_admits(r, m);
}

void raft_doubt_followed(struct raft *r, uint64_t commit)
{
    if (!r->positions.asks || !raft_log_matches(&r->log, commit, r->term)) {
        return;
    }
    if (r->doubt.kind == RAFT_DOUBT_NONE) {
        raft_positions_ask(r, false);
    } else if (r->doubt.check_index == 0) {
        r->doubt.check_index = commit;
    }
}

void raft_doubt_tick(struct raft *r)
{
    r->doubt.asked = RAFT_NONE;
}
