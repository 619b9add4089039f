/* suspect.c - the member loop's part in the repair of a log; see suspect.h. */
#include "raft/member/internal.h"

static const struct {
    const char *step;
    const char *text;
} reports[] = {
    [SUSPECT_UNPROVEN] = {"verify", "the data directory is new or a copy; the member delays its "
                                    "vote until it hears from a leader or from every voter"},
    [SUSPECT_WAITING] = {"wait-for-quorum",
                         "the member has lost data that it may have acknowledged; it neither votes "
                         "nor acknowledges until a quorum of the others has a leader"},
    [SUSPECT_FETCHING] = {"fetch", "the member fetches the missing entries from the leader"},
    [SUSPECT_FORKED] = {"stop", "the member has committed writes that its cluster lacks"},
};

static enum suspect_stage stage_of(const struct member *m)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    enum raft_doubt doubt = raft_doubt(m->raft);
    if (doubt == RAFT_DOUBT_FORKED) {
        return SUSPECT_FORKED;
    }
    if (doubt == RAFT_DOUBT_LOST) {
        return raft_doubt_refilling(m->raft) ? SUSPECT_FETCHING : SUSPECT_WAITING;
    }
    if (status.suspect) {
        return SUSPECT_FETCHING;
    }
    /* A late founder usually hears its leader at once, which is not worth a report. */
    bool delayed = m->now_ms >= m->started_ms + m->cfg.election_ms && status.leader == RAFT_NONE;
    bool reported = m->suspect.reported != SUSPECT_WHOLE;
    return doubt == RAFT_DOUBT_UNPROVEN && (delayed || reported) ? SUSPECT_UNPROVEN : SUSPECT_WHOLE;
}

void suspect_contradicted(struct member *m, const struct raft_message *message)
{
    if (m->cfg.force_new_cluster || engine_member_removed(m->engine, message->from)) {
        return; /* a leader of the cluster that this member has left behind */
    }
    struct raft_status status;
    raft_status(m->raft, &status);
    /* Keys without any elected term come from a snapshot restore. The sender may lead the cluster
     * that the restore replaces, and its entries would not fit this store. */
    if (status.last_term == 1 && engine_revision(m->engine) > 1) {
        log_error(m->cfg.log, "message contradicts what this member's log holds",
                  F_HEX("from", message->from),
                  F_STR("hint", "restore every member from the snapshot, or empty this one"));
        return;
    }
    raft_doubt_contradicted(m->raft, message);
}

void suspect_add_hints(struct member *m, struct raft_message *request)
{
    request->reject_hint = raft_is_pair(m->raft, request->to) ? RAFT_HINT_PAIR : 0;
    request->reject_hint |= raft_ids_has(&m->history.ran, request->to) ? 0 : RAFT_HINT_NEWCOMER;
}

static void report(struct member *m, enum suspect_stage stage)
{
    enum repair_subject subject = m->suspect.log_replaced ? REPAIR_LOG : REPAIR_DIRECTORY;
    if (stage == SUSPECT_WHOLE) {
        repair_done(m->cfg.repairs, subject, "the member takes full part in the cluster again");
        m->suspect.log_replaced = false;
        m->publishing = false; /* the repair's election or snapshot may have swallowed the answer */
    } else {
        repair_step(m->cfg.repairs, subject, reports[stage].step, "%s", reports[stage].text);
    }
    m->suspect.reported = stage;
}

void suspect_turn(struct member *m)
{
    enum suspect_stage stage = stage_of(m);
    if (stage != m->suspect.reported) {
        report(m, stage);
    }
    /* Stop only when the doubt is durable: the next start then refuses too. */
    if (m->n_log_inflight > 0 || stage == SUSPECT_WHOLE || raft_has_actions(m->raft)) {
        return;
    }
    if (stage == SUSPECT_FORKED) {
        member_fail(m, ERR_INVALID, reports[stage].text);
    } else if (raft_doubt(m->raft) == RAFT_DOUBT_LOST && !m->cfg.self_heal) {
        member_fail(m, ERR_INVALID, SUSPECT_HEALING_OFF);
    }
}

bool suspect_incomplete(const struct member *m)
{
    return m->suspect.reported > SUSPECT_UNPROVEN;
}
