/* removal.c - when a removal is applied and answered, and when the removed member stops.
 *
 * A member that applies its own removal does not stop at once. Until the remaining members have
 * heard that the removal is committed, they use the previous configuration, in which they may need
 * its vote. Of two voters, the remaining one could never elect itself.
 *
 * A member that has applied the removal refuses the removed member's messages, and says why
 * (LINK_NEWS_REMOVED). Once a majority of the new configuration has done so, that majority can
 * elect a leader by itself, and the removed member stops. The refusal is thus a promise that must
 * outlive a power cut, so a member applies a removal only when its log durably has the commit.
 *
 * If two or more voters remain, they are a quorum of the previous configuration too, so the removed
 * member stops after MEMBER_REMOVAL_WAIT_MS at the latest.
 */
#include "raft/member/internal.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rare.h"

static void tell_removed(struct member *m)
{
    if (!m->removed_told) {
        m->removed_told = true;
        if (m->cfg.removed != NULL) {
            m->cfg.removed(m->cfg.arg);
        }
    }
}

static bool majority_knows(const struct member *m, const struct raft_ids *voters)
{
    size_t n = 0;
    for (size_t i = 0; i < voters->n; i++) {
        n += raft_ids_has(&m->know_removal, voters->id[i]) ? 1u : 0u;
    }
    return voters->n == 0 || n >= voters->n / 2 + 1;
}

/* Judges the member's fitness at once instead of at the next tick, so that it refuses new requests.
 * The other members would drop its proposals from now on. */
static void learn_removal(struct member *m)
{
    m->knows_removal = true;
    health_judge(m);
}

static bool removes_a_member(const struct raft_entry *e)
{
    struct raft_conf_change *cc = xcalloc(1, sizeof(*cc));
    bool removes = false;
    if (raft_conf_change_decode(e->type, buf_slice(e->data), cc) == OK) {
        for (size_t i = 0; i < cc->n_changes; i++) {
            removes = removes || cc->changes[i].type == RAFT_CONF_REMOVE_NODE;
        }
    }
    free(cc);
    return removes;
}

bool removal_awaits_log(const struct member *m, const struct raft_entry *e)
{
    /* With nothing left to write, the commit is in the log, perhaps from before this start. */
    bool is_durable = e->index <= m->durable_commit || (!m->hs_held && m->n_log_inflight == 0);
    return !is_durable && removes_a_member(e);
}

/* Whether this member has applied its removal, and one voter remains, which may need its vote. */
static bool leaves_one_voter(const struct member *m)
{
    return m->leave_by_ms != 0 && !m->removed_told && raft_conf(m->raft)->voters.n == 1;
}

/* A client may destroy the removed member as soon as it has the answer. */
bool removal_holds_answer(struct member *m, struct member_op *op)
{
    bool holds = op->kind == MEMBER_CHANGE && op->result.err == OK && leaves_one_voter(m);
    if (holds) {
        op_list_add(&m->removal_waits, op);
    }
    return holds;
}

/* A removed member cannot campaign, so its longer log must not keep the last voter from being
 * elected. That loses nothing, because every commit has needed that voter's log. The core cannot
 * decide this, since a new member is missing from its own configuration too. */
void removal_favour_last_voter(const struct member *m, struct raft_message *request)
{
    if (request->type != RAFT_MSG_PRE_VOTE && request->type != RAFT_MSG_VOTE) {
        return;
    }
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    if (voters->n != 1 || voters->id[0] != request->from ||
        !engine_member_removed(m->engine, m->cfg.member_id)) {
        return;
    }
    uint64_t term = engine_applied_term(m->engine);
    bool has_applied_entries =
        request->log_term > term ||
        (request->log_term == term && request->index >= engine_applied_index(m->engine));
    struct raft_status own;
    raft_status(m->raft, &own);
    if (has_applied_entries && request->log_term <= own.last_term) {
        request->log_term = own.last_term;
        request->index = own.last_index;
    }
}

void removal_applied(struct member *m)
{
    learn_removal(m);
    if (m->leave_by_ms == 0) {
        m->leave_by_ms = m->now_ms + MEMBER_REMOVAL_WAIT_MS;
    }
}

void removal_heard(struct member *m, uint64_t id)
{
    if (m->cfg.force_new_cluster &&
        (force_is_applying(m) || engine_member_removed(m->engine, id))) {
        return; /* the sender is in the cluster that the forced start has left */
    }
    log_warn(m->cfg.log, "another member says that this one was removed", F_HEX("from", id));
    learn_removal(m);
    /* If it has not applied its removal, it may never be sent that entry, so it stops now. And a
     * sender that it does not list has joined since, so the cluster has gone on without it. */
    const struct raft_conf_state *conf = raft_conf(m->raft);
    bool is_listed = raft_ids_has(&conf->voters, id) || raft_ids_has(&conf->learners, id);
    if (m->leave_by_ms == 0 || !is_listed) {
        tell_removed(m);
    } else if (m->know_removal.n < ARRAY_LEN(m->know_removal.id)) {
        raft_ids_add(&m->know_removal, id);
    }
}

void removal_turn(struct member *m)
{
    if (m->leave_by_ms == 0 || m->removed_told) {
        return;
    }
    const struct raft_conf_state *conf = raft_conf(m->raft);
    bool known = majority_knows(m, &conf->voters) && majority_knows(m, &conf->voters_outgoing);
    if (known) {
        member_complete_list(m, &m->removal_waits, OK);
        tell_removed(m);
    } else if (m->now_ms >= m->leave_by_ms && !leaves_one_voter(m)) {
        RARE("a removed member leaves without a confirmation");
        log_warn(m->cfg.log, "this member was removed, and those who stay may not know it yet",
                 F_HEX("local-member-id", m->cfg.member_id));
        tell_removed(m);
    }
}
