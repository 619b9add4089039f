/* follow.c - what comes from other members and from the links to them. */
#include "raft/member/internal.h"

#include "base/assert.h"
#include "base/back_off.h"
#include "base/mem.h"
#include "base/rare.h"
#include "raft/core/positions.h"

/* --- messages ------------------------------------------------------------------------------------------- */

static enum err receive(struct member *m, const struct raft_message *message)
{
    enum err e = raft_receive(m->raft, message);
    if (e == ERR_CORRUPT) {
        suspect_contradicted(m, message);
    } else if (e == OK) {
        history_received(m, message);
        health_received(m, message);
    }
    if (e == OK && m->catch_up.n_feeds > 0 && message->type == RAFT_MSG_APP_RESP) {
        catch_up_heard(m, message);
    }
    return e;
}

static bool is_deferred(const struct raft_message *message, enum err e)
{
    return message->type == RAFT_MSG_PROP && (e == ERR_BUSY || e == ERR_NO_LEADER || e == ERR_NOT_LEADER);
}

static size_t payload_bytes(const struct raft_message *message)
{
    size_t bytes = 0;
    for (size_t i = 0; i < message->n_entries; i++) {
        bytes += buf_slice(message->entries[i].data).len;
    }
    return bytes;
}

void follow_message(struct member *m, struct raft_message *message)
{
    if (message->type == RAFT_MSG_PRE_VOTE && !raft_is_position(message) && !m->failover.running) {
        failover_meet_rival(m);
    }
    if (!history_admits(m, message) || !forks_admits(m, message) || (m->failover.running && !failover_admits(m, message)) ||
        !catch_up_admits(m, message)) {
        raft_message_destroy(&message);
        return;
    }
    removal_favour_last_voter(m, message);
    enum err e = receive(m, message);
    if (m->failover.running) {
        failover_heard(m, message);
    }
    RARE_IF(is_deferred(message, e) && m->n_held_proposals == MEMBER_HELD_PROPOSALS_MAX,
            "too many forwarded proposals are held");
    if (is_deferred(message, e) && m->n_held_proposals < MEMBER_HELD_PROPOSALS_MAX && m->held_proposal_bytes < m->budgets.writes_bytes) {
        RARE("a forwarded proposal is held");
        m->held_proposal_bytes += payload_bytes(message);
        if (m->held_proposals == NULL) {
            m->held_proposals = xalloc(MEMBER_HELD_PROPOSALS_MAX * sizeof(m->held_proposals[0]));
        }
        m->held_proposals[m->n_held_proposals++] = (struct held_proposal){message, m->now_ms + m->request_timeout_ms};
        return;
    }
    raft_message_destroy(&message);
}

/* Those that came while nobody could take them. */
static void retry_held(struct member *m)
{
    size_t kept = 0;
    for (size_t i = 0; i < m->n_held_proposals; i++) {
        struct held_proposal h = m->held_proposals[i];
        if (h.deadline_ms > m->now_ms && is_deferred(h.message, receive(m, h.message))) {
            m->held_proposals[kept++] = h;
        } else {
            m->held_proposal_bytes -= payload_bytes(h.message);
            raft_message_destroy(&h.message);
        }
    }
    m->n_held_proposals = kept;
}

/* --- snapshots that were refused ------------------------------------------------------------------------------ */

/* Raft sends another one as soon as it hears of a failure: so it hears later, and later each time. */
static void snapshot_failed(struct member *m, uint64_t id)
{
    struct snapshot_failure *f = NULL;
    for (size_t i = 0; i < m->n_snapshot_failures; i++) {
        f = m->snapshot_failures[i].id == id ? &m->snapshot_failures[i] : f;
    }
    if (f == NULL && m->n_snapshot_failures == ARRAY_LEN(m->snapshot_failures)) {
        raft_report_snapshot(m->raft, id, false);
        return;
    }
    if (f == NULL) {
        f = &m->snapshot_failures[m->n_snapshot_failures++];
        *f = (struct snapshot_failure){.id = id};
    }
    f->wait_ms = back_off_next(f->wait_ms, MEMBER_SNAPSHOT_RETRY_MS, MEMBER_SNAPSHOT_RETRY_MAX_MS);
    RARE_IF(f->wait_ms == MEMBER_SNAPSHOT_RETRY_MAX_MS, "a failed snapshot waits the longest time");
    f->report_at_ms = m->now_ms + f->wait_ms;
}

static void forget_failures(struct member *m, uint64_t id)
{
    for (size_t i = 0; i < m->n_snapshot_failures; i++) {
        if (m->snapshot_failures[i].id == id) {
            m->snapshot_failures[i] = m->snapshot_failures[--m->n_snapshot_failures];
            return;
        }
    }
}

static void report_failures(struct member *m)
{
    for (size_t i = 0; i < m->n_snapshot_failures; i++) {
        struct snapshot_failure *f = &m->snapshot_failures[i];
        if (f->report_at_ms != 0 && m->now_ms >= f->report_at_ms) {
            f->report_at_ms = 0;
            raft_report_snapshot(m->raft, f->id, false);
        }
    }
}

/* --- links ------------------------------------------------------------------------------------------------ */

/* Raft sends its own messages again, but not proposals and reads. */
static void note_loss(struct member *m, uint64_t id)
{
    uint64_t leader = atomic_load_explicit(&m->leader, memory_order_relaxed);
    m->flight.link_failed = m->flight.link_failed || id == leader || leader == RAFT_NONE;
}

void follow_link(struct member *m, uint64_t id, enum link_news news)
{
    struct peer_health *peer = health_peer(m, id);
    if (peer != NULL && (news == LINK_NEWS_GONE || news == LINK_NEWS_ACTIVE)) {
        peer->is_gone = news == LINK_NEWS_GONE;
    }
    switch (news) {
    case LINK_NEWS_UNREACHABLE:
        raft_report_unreachable(m->raft, id);
        catch_up_unreachable(m, id);
        note_loss(m, id);
        return;
    case LINK_NEWS_SNAPSHOT_DELIVERED:
        forget_failures(m, id);
        raft_report_snapshot(m->raft, id, true);
        m->hold_log_until_ms = apply_snapshot_wanted(m) ? UINT64_MAX : m->now_ms + MEMBER_SNAPSHOT_HOLD_MS;
        return;
    case LINK_NEWS_SNAPSHOT_FAILED:
        snapshot_failed(m, id);
        return;
    case LINK_NEWS_GONE:
        raft_report_gone(m->raft, id);
        failover_begin(m, id, "the leader's process is gone; asking for votes");
        return;
    case LINK_NEWS_ACTIVE:
        note_loss(m, id); /* with what the last connection had taken */
        return;
    case LINK_NEWS_CHECK_SILENT:
    case LINK_NEWS_CHECK_NARROW:
    case LINK_NEWS_CHECK_WHOLE:
    case LINK_NEWS_CHECK_STRANDED:
        health_link_checked(m, id, news);
        return;
    case LINK_NEWS_ALARM:
        return; /* the turn itself does what is due */
    case LINK_NEWS_REMOVED:
        removal_heard(m, id);
        return;
    }
    UNREACHABLE();
}

/* --- each turn --------------------------------------------------------------------------------------------- */

/* etcd's start-up rule: once two other members are connected there is no need to wait out a whole election timeout. */
static void fast_forward(struct member *m)
{
    if (m->forwarded || m->now_ms < m->forward_at_ms) {
        return;
    }
    m->forward_at_ms = m->now_ms + MEMBER_FORWARD_POLL_MS;
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    size_t active = 0;
    for (size_t i = 0; i < voters->n; i++) {
        const struct member_transport *t = m->cfg.transport;
        active += t != NULL && voters->id[i] != m->cfg.member_id && t->active_since_ms(t->arg, voters->id[i]) != 0 ? 1u : 0u;
    }
    bool late = m->now_ms >= m->started_ms + MEMBER_FORWARD_MAX_MS;
    if (active < 2 && !late) {
        return;
    }
    m->forwarded = true;
    uint32_t ticks = m->cfg.election_ms / m->cfg.heartbeat_ms;
    if (active >= 2 && ticks > 2 && atomic_load_explicit(&m->leader, memory_order_relaxed) == RAFT_NONE) {
        log_info(m->cfg.log, "initialized peer connections; fast-forwarding election ticks", F_HEX("local-member-id", m->cfg.member_id),
                 F_UINT("forward-ticks", ticks - 2), F_UINT("active-remote-members", active));
        raft_fast_forward(m->raft, ticks - 2);
    }
}

void follow_turn(struct member *m)
{
    if (m->n_held_proposals > 0) {
        retry_held(m);
    }
    report_failures(m);
    if (m->catch_up.n_feeds > 0) {
        catch_up_turn(m);
    }
    suspect_turn(m);
    history_turn(m);
    failover_turn(m);
    if (m->cfg.fast_forward) {
        fast_forward(m);
    }
    removal_turn(m);
}
