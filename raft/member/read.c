/* read.c - linearizable reads, and waiting for what is committed.
 *
 * All reads that wait share one round of the core's ReadIndex. Each attempt has a context of its own, never used again: after
 * a restart the counter starts from the clock, far above what it was. A round outlives its leader: the next leader's answer is as good.
 */
#include "raft/member/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/rare.h"

#define READ_RETRY_MS 500u /* etcd's */

static void ask(struct member *m)
{
    uint8_t ctx[8];
    uint64_t id = ++m->read_last_ctx;
    for (int i = 0; i < 8; i++) {
        ctx[i] = (uint8_t)(id >> (56 - 8 * i));
    }
    m->read_retry_ms = m->now_ms + READ_RETRY_MS;
    m->read_again = false;
    enum err e = raft_read_index(m->raft, slice_of(ctx, sizeof(ctx)));
    if (e != OK) {
        log_debug(m->cfg.log, "read index refused; will ask again", F_STR("error", err_text(e)));
    }
}

void read_start_round(struct member *m)
{
    if (m->reads.first == NULL && m->reads_next.first != NULL) {
        m->reads = m->reads_next;
        m->reads_next = (struct op_list){0};
        /* As in etcd, a read's time begins with its round. Clients with few attempts rely on that. */
        for (struct member_op *op = m->reads.first; op != NULL; op = op->list_next) {
            op->deadline_ms = m->now_ms + m->request_timeout_ms;
        }
        m->read_first_ctx = m->read_last_ctx + 1;
        m->read_began_ms = m->now_ms;
        ask(m);
    } else if (m->reads.first != NULL && m->read_again) {
        ask(m);
    } else if (m->reads.first != NULL && m->now_ms >= m->read_retry_ms) {
        RARE("a read is asked again after a timeout");
        counter_add(m->slow_reads, 1);
        log_warn(m->cfg.log, "waiting for ReadIndex response took too long, retrying", F_UINT("sent-request-id", m->read_last_ctx),
                 F_UINT("retry-timeout-ms", READ_RETRY_MS));
        ask(m);
    }
}

void read_on_state(struct member *m, const struct raft_read_state *rs)
{
    uint64_t id = 0;
    for (size_t i = 0; i < rs->context_len && i < 8; i++) {
        id = id << 8 | rs->context[i];
    }
    if (id < m->read_first_ctx || id > m->read_last_ctx) {
        return; /* an answer to an earlier round, late */
    }
    m->confirmed_ms = m->read_began_ms;
    while (m->reads.first != NULL) {
        struct member_op *op = m->reads.first;
        op_list_remove(&m->reads, op);
        if (op->kind == MEMBER_RENEW && renew_is_ready(m, op)) {
            renew_confirmed(m, op);
            continue;
        }
        op->wait_index = rs->index;
        op_list_add(&m->reads_indexed, op);
    }
}

void read_leader_changed(struct member *m, uint64_t leader)
{
    m->read_again = leader != RAFT_NONE;
    m->leader_lost_ms = leader == RAFT_NONE ? m->now_ms : 0;
}

/* No successor within an election timeout: this member may be cut off, and etcd's error sends the client to another one. */
void read_expire_leaderless(struct member *m)
{
    if (m->leader_lost_ms == 0 || m->now_ms < m->leader_lost_ms + m->cfg.election_ms) {
        return;
    }
    struct op_list *lists[] = {&m->reads, &m->reads_next};
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        while (lists[i]->first != NULL && lists[i]->first->deadline_ms <= m->leader_lost_ms + m->request_timeout_ms) {
            RARE("a read ends for lack of a leader");
            struct member_op *op = lists[i]->first;
            op_list_remove(lists[i], op);
            member_complete(m, op, ERR_LEADER_CHANGED);
        }
    }
    m->leader_lost_ms = 0;
}

void read_release(struct member *m)
{
    uint64_t applied = engine_applied_index(m->engine);
    struct op_list *lists[] = {&m->reads_indexed, &m->applied_waits};
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        /* Indexes ascend along the lists: rounds are answered in order, and commits only grow. */
        while (lists[i]->first != NULL && lists[i]->first->wait_index <= applied) {
            struct member_op *op = lists[i]->first;
            op_list_remove(lists[i], op);
            if (op->kind == MEMBER_RENEW) {
                renew_confirmed(m, op);
            } else {
                member_complete(m, op, OK);
            }
        }
    }
}

/* A read needs no round if no client can have seen a state that this member has not applied yet.
 *
 * Being the only voter is not enough for that. A learner hears of each commit at once and may apply it sooner, including its own promotion,
 * after which it acknowledges writes. So the member has to be alone, and a former member's commits have to be applied here too. From
 * then on, each state is applied here before any client sees it. That also holds within a large entry, so reads need not wait for one.
 * If applying stops for another reason, they do wait, which is how a health check notices. */
void read_review_shortcut(struct member *m, const struct raft_status *rs, bool is_alone)
{
    bool leads = rs->role == RAFT_LEADER && engine_applied_term(m->engine) == rs->hard_state.term;
    bool is_caught_up = engine_applied_index(m->engine) >= rs->hard_state.commit;
    bool was_caught_up = m->work.job.is_paused && member_read_is_current(m);
    atomic_store_explicit(&m->current, is_alone && leads && (is_caught_up || was_caught_up), memory_order_release);
}

void read_end_shortcut(struct member *m)
{
    atomic_store_explicit(&m->current, false, memory_order_release);
}

void read_wait_applied(struct member *m, struct member_op *op)
{
    struct raft_status rs;
    raft_status(m->raft, &rs);
    if (rs.hard_state.commit <= engine_applied_index(m->engine)) {
        member_complete(m, op, OK);
        return;
    }
    op->wait_index = rs.hard_state.commit;
    op->deadline_ms = m->now_ms + MEMBER_APPLIED_WAIT_MS;
    op_list_add(&m->applied_waits, op);
}
