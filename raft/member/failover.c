/* failover.c - see failover.h.
 *
 * The voters ask for pre-votes in the order of their rank, MEMBER_FAILOVER_STEP_MS apart, and
 * repeat that until they get them. Three rules keep them from splitting the vote:
 *
 * - Of two pre-candidates, the one with the longer log goes on; with equal logs, the lower id.
 * - A member that grants a pre-vote or a vote, or enters a new term, waits for the result of that
 *   election, because a campaign of its own could depose the winner.
 * - A candidate that meets a rival or a refusal tries again after a few steps, by rank. This wait
 *   doubles with each term, so that slow disks or links can finish an election.
 */
#include "raft/member/failover.h"

#include "base/rare.h"
#include "raft/core/positions.h"
#include "raft/member/internal.h"

/* A candidate that has met a rival or a refusal campaigns again after this many steps, plus its
 * rank. */
#define SPLIT_STEPS 3u
/* Heartbeat intervals for which a member waits for the result of another member's election. */
#define WAIT_HEARTBEATS 2u
/* Election timeouts without a leader after which failover_meet_rival does nothing. */
#define RIVAL_ELECTIONS 3u
#define DOUBLINGS_MAX 6u

static void start(struct member *m, const struct raft_status *status)
{
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    /* A member with --leader-priority=0 campaigns after all others. */
    uint64_t rank = m->cfg.preference == LEAD_WITNESS ? voters->n : 0;
    for (size_t i = 0; voters->id[i] != status->id; i++) {
        rank += voters->id[i] != status->leader ? 1u : 0u;
    }
    m->failover = (struct failover){
        .running = true,
        .at_ms = m->now_ms + rank * MEMBER_FAILOVER_STEP_MS,
        .until_ms = m->now_ms + m->cfg.election_ms,
        .rank = rank,
        .term = status->hard_state.term,
    };
}

void failover_begin(struct member *m, uint64_t id, const char *why)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    if (id != status.leader || !raft_ids_has(&raft_conf(m->raft)->voters, status.id)) {
        return;
    }
    log_info(m->cfg.log, why, F_HEX("local-member-id", status.id), F_HEX("leader", id));
    start(m, &status);
    raft_forget_leader(m->raft);
}

/* This applies only soon after the leader was lost. If the cluster has been without one for longer,
 * the cause is not a split vote, and quicker campaigns would not help. */
void failover_meet_rival(struct member *m)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    if (status.role == RAFT_PRE_CANDIDATE && raft_ids_has(&raft_conf(m->raft)->voters, status.id) &&
        health_silence_ms(m) < RIVAL_ELECTIONS * (uint64_t)m->cfg.election_ms) {
        start(m, &status);
    }
}

/* The time at which a wait ends that begins now. It lasts `base_ms` plus one step for each rank,
 * and doubles with each failed election. */
static uint64_t after(const struct member *m, uint64_t base_ms)
{
    const struct failover *f = &m->failover;
    uint32_t failed = f->n_terms > 0 ? f->n_terms - 1 : 0;
    uint64_t wait_ms = base_ms + f->rank * MEMBER_FAILOVER_STEP_MS;
    return m->now_ms + (wait_ms << (failed < DOUBLINGS_MAX ? failed : DOUBLINGS_MAX));
}

static void await_election(struct member *m)
{
    m->failover.at_ms = after(m, (uint64_t)WAIT_HEARTBEATS * m->cfg.heartbeat_ms);
}

/* Returns raft's status. If a new term has begun, it postpones the next campaign to let that
 * election finish. */
static struct raft_status observe(struct member *m)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    if (status.hard_state.term != m->failover.term) {
        m->failover.term = status.hard_state.term;
        m->failover.n_terms++;
        m->failover.term_since_ms = m->now_ms;
        await_election(m);
    }
    return status;
}

/* Compares the candidate's log with this member's, by last term and then last index. Positive means
 * that the candidate's is more up to date. */
static int compare_logs(const struct raft_message *request, const struct raft_status *own)
{
    if (request->log_term != own->last_term) {
        return request->log_term > own->last_term ? 1 : -1;
    }
    return (request->index > own->last_index) - (request->index < own->last_index);
}

bool failover_admits(struct member *m, const struct raft_message *message)
{
    const struct raft_status status = observe(m);
    if (message->type != RAFT_MSG_PRE_VOTE || raft_is_position(message) ||
        message->term <= status.hard_state.term) {
        return true;
    }
    int order = compare_logs(message, &status);
    bool worse = order < 0 || (order == 0 && message->from > status.id);
    if (worse && status.role == RAFT_PRE_CANDIDATE) {
        /* Ask again at once: the rival may have ignored this member's request while it still had a
         * leader. */
        m->failover.at_ms = m->now_ms;
        /* Raft itself refuses a rival with a shorter log. It would grant the request of one with an
         * equal log, so that request is dropped. */
        return order < 0;
    }
    if (order >= 0) {
        raft_withdraw(m->raft);
        await_election(m);
    }
    return true;
}

void failover_heard(struct member *m, const struct raft_message *message)
{
    bool was_asked = message->type == RAFT_MSG_VOTE;
    bool was_refused = message->type == RAFT_MSG_VOTE_RESP && message->reject;
    const struct raft_status status = observe(m);
    if (message->term != status.hard_state.term || !(was_asked || was_refused)) {
        return;
    }
    if (status.hard_state.vote == message->from) {
        await_election(m);
    } else if (status.hard_state.vote == status.id) {
        RARE("a split vote is repeated early");
        uint64_t retry_ms = after(m, (uint64_t)SPLIT_STEPS * MEMBER_FAILOVER_STEP_MS);
        m->failover.at_ms = retry_ms < m->failover.at_ms ? retry_ms : m->failover.at_ms;
    }
}

/* Forgets a leader whose removal this member has applied, and starts the quick election. The link
 * to a removed member is closed, so a write that is forwarded to it would time out. This runs in
 * each turn, because a message that was already in the inbox makes raft follow that leader again. */
static void leave_removed_leader(struct member *m)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    if (status.leader != RAFT_NONE && !raft_ids_has(&raft_conf(m->raft)->voters, status.leader) &&
        engine_member_removed(m->engine, status.leader)) {
        failover_begin(m, status.leader, "the leader was removed; asking for votes");
        raft_forget_leader(m->raft); /* for a learner, which begins no election */
    }
}

void failover_turn(struct member *m)
{
    struct failover *f = &m->failover;
    leave_removed_leader(m);
    if (!f->running) {
        return;
    }
    const struct raft_status status = observe(m);
    uint64_t voted_ms = f->term_since_ms + (uint64_t)LEAD_ELECTION_SYNCS * health_peak_ms(m);
    bool abstains = health_log_hangs(m) || m->health.reluctant || m->health.hemmed_in;
    if (status.leader != RAFT_NONE || m->now_ms >= f->until_ms || abstains) {
        RARE_IF(m->now_ms >= f->until_ms, "a failover falls back to the election timeout");
        f->running = false;
    } else if (f->n_terms > 0 && m->now_ms < voted_ms) {
        f->at_ms = f->at_ms > m->now_ms ? f->at_ms : voted_ms; /* votes may wait for slow disks */
    } else if (m->now_ms >= f->at_ms) {
        f->n_campaigns++; /* ever more rarely, if there is no quorum */
        f->at_ms = m->now_ms + (f->n_campaigns + UINT64_C(1)) * MEMBER_FAILOVER_STEP_MS;
        raft_campaign(m->raft);
        (void)observe(m); /* without pre-vote, the next term has begun */
    }
}
