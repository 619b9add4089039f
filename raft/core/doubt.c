/* doubt.c - see doubt.h.
 *
 *   founder  ── takes part in the first election, or hears the first leader ──► none
 *   founder  ── learns that the cluster has had a leader ──► lost, or unproven if the sender is a
 *               candidate that has no record that this member ever ran
 *   unproven ── has caught up, has heard every voter, or has waited long enough ──► none
 *   any      ── a leader counts on entries that are not here ──► lost
 *   lost     ── a quorum confirms the leader of term T ──► lost, refilling above term T
 *   refilling ── has applied a durable entry of a term above T ──► none
 */
#include "raft/core/doubt.h"

#include "base/rare.h"
#include "raft/core/internal.h"

/* Election timeouts for which a lost member waits for any candidacy that holds its forgotten vote
 * to end. A candidacy lasts less than two, unless the candidate is paused or delays its next
 * campaign (raft_delay_campaign). The third allows for the ticks that a start skips
 * (raft_fast_forward). */
#define CANDIDACY_TIMEOUTS 3u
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
    return number <= RAFT_DOUBT_FORKED ? (enum raft_doubt)number : RAFT_DOUBT_NONE;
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
    if (asks_for_vote(m) && history) {
        bool newcomer = (m->reject_hint & RAFT_HINT_NEWCOMER) != 0;
        begin(r, newcomer ? RAFT_DOUBT_UNPROVEN : RAFT_DOUBT_LOST);
    } else if (m->type == RAFT_MSG_SNAP || (m->type == RAFT_MSG_APP && history)) {
        begin(r, RAFT_DOUBT_LOST);
    } else if (m->type == RAFT_MSG_APP && m->term >= r->term) {
        end(r);
    }
}

/* ---- an unproven member ---- */

/* Tells the other voters where this member's log ends, because they may be unproven too and wait to
 * hear that. The message is a request for a pre-vote, but this member stays a follower and so
 * ignores the answers. */
static void announce(struct raft *r)
{
    for (size_t i = 0; !r->is_learner && r->lost_index == 0 && i < r->tracker.n; i++) {
        if (r->tracker.p[i].id != r->id && !r->tracker.p[i].is_learner) {
            struct raft_message *m = raft_message_create(RAFT_MSG_PRE_VOTE, 0);
            m->to = r->tracker.p[i].id;
            m->term = r->term + 1;
            m->index = raft_log_last(&r->log);
            m->log_term = raft_log_last_term(&r->log);
            raft_send(r, m);
        }
    }
}

/* Ends the wait once every other voter has said where its log ends. The longest of those logs holds
 * every committed entry that still exists, so from then on this member votes only for candidates
 * whose logs reach as far. */
static void end_if_all_heard(struct raft *r)
{
    const struct raft_doubt_state *d = &r->doubt;
    bool all = raft_tracker_get(&r->tracker, r->id) != NULL;
    for (size_t i = 0; all && i < r->tracker.n; i++) {
        const struct raft_progress *p = &r->tracker.p[i];
        all = p->id == r->id || p->is_learner || raft_ids_has(&d->heard, p->id);
    }
    if (all) {
        RARE("a doubt ends because all voters were heard");
        announce(r);
        r->lost_is_heard = raft_require_log(r, d->longest_term, d->longest_index);
        end(r);
    }
}

static void hear_candidate(struct raft *r, const struct raft_message *m)
{
    struct raft_doubt_state *d = &r->doubt;
    if (d->heard.n < RAFT_MEMBERS_MAX) {
        raft_ids_add(&d->heard, m->from);
    }
    if (m->log_term > d->longest_term ||
        (m->log_term == d->longest_term && m->index > d->longest_index)) {
        d->longest_term = m->log_term;
        d->longest_index = m->index;
    }
    end_if_all_heard(r);
}

/* Keeps a member from waiting for ever to reach a log end that it has only heard of. That end may
 * belong to another lineage, and then no leader will send it. An entry of any later term also ends
 * the wait. So if the leader's term is not above that of the log end, this member moves to a higher
 * term, which forces an election. */
static void outbid_heard_log(struct raft *r, const struct raft_message *m)
{
    if (r->lost_index != 0 && is_from_leader(m) && m->term <= r->lost_term &&
        r->term <= r->lost_term) {
        raft_become_follower(r, r->lost_term + 1, RAFT_NONE);
    }
}

void raft_doubt_followed(struct raft *r, uint64_t commit)
{
    if (r->doubt.kind == RAFT_DOUBT_UNPROVEN && raft_log_matches(&r->log, commit, r->term)) {
        end(r);
    }
}

static void tick_unproven(struct raft *r)
{
    struct raft_doubt_state *d = &r->doubt;
    d->ticks += d->heard.n > 0 ? 1u : 0u;
    if (d->ticks >= (uint64_t)RAFT_UNPROVEN_TIMEOUTS * r->config.election_ticks) {
        RARE("a doubt ends by its timeout");
        end(r);
        return;
    }
    if (r->election_elapsed >= r->config.election_ticks) {
        raft_become_follower(r, r->term, RAFT_NONE);
        announce(r);
    }
    end_if_all_heard(r);
}

/* ---- a lost member ---- */

void raft_doubt_renew_leader(struct raft *r, uint64_t leader)
{
    bool suspect = r->lost_index != 0 || raft_doubt_refilling(r);
    if (r->config.detects_loss && suspect && r->leader == RAFT_NONE) {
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
        raft_doubt_renew_leader(r, m->from);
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

static void tick_lost(struct raft *r)
{
    struct raft_doubt_state *d = &r->doubt;
    d->asked = RAFT_NONE;
    d->ticks++;
    bool refilled = raft_doubt_refilling(r) && raft_term_of(r, r->log.applied) >= d->first_term &&
                    raft_term_of(r, raft_durable_index(r)) >= d->first_term;
    /* With more than three voters, one that was outside the confirming quorum may still be a
     * candidate for which this member has voted and forgotten. Give that candidacy time to end. */
    const struct raft_conf_state *conf = &r->tracker.conf;
    bool no_candidate = conf->voters.n + conf->voters_outgoing.n <= ALL_CONFIRM_VOTERS_MAX ||
                        d->ticks >= (uint64_t)CANDIDACY_TIMEOUTS * r->config.election_ticks;
    if (refilled && no_candidate) {
        RARE("a lost log is refilled");
        end(r);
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
    if (r->doubt.kind == RAFT_DOUBT_UNPROVEN && asks_for_vote(m)) {
        hear_candidate(r, m);
    }
    switch (r->doubt.kind) {
    case RAFT_DOUBT_NONE:
        outbid_heard_log(r, m);
        return true;
    case RAFT_DOUBT_FOUNDER:
        return true;
    case RAFT_DOUBT_UNPROVEN:
        return !asks_for_vote(m);
    case RAFT_DOUBT_LOST:
        return lost_admits(r, m);
    case RAFT_DOUBT_FORKED:
        return false;
    }
    UNREACHABLE();
}

void raft_doubt_tick(struct raft *r)
{
    if (r->doubt.kind == RAFT_DOUBT_UNPROVEN) {
        tick_unproven(r);
    } else if (r->doubt.kind == RAFT_DOUBT_LOST) {
        tick_lost(r);
    }
}
