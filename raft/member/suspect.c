/* suspect.c - the member loop's part in the repair of a log; see suspect.h. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "raft/core/positions.h"
#include "raft/member/internal.h"

#define FORKED_TEXT "the member has committed writes that its cluster lacks"
/* Election timeouts without a leader after which the member says that it waits. An ordinary start
 * needs fewer. */
#define QUIET_TIMEOUTS 3u

bool suspect_has_run(const struct member *m)
{
    return m->cfg.has_run || m->suspect.log_replaced ||
           raft_ids_has(&m->history.ran, m->cfg.member_id);
}

bool suspect_incomplete(const struct member *m)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    return status.suspect ||
           (raft_doubt(m->raft) >= RAFT_DOUBT_LOST && !raft_doubt_is_new(m->raft));
}

/* Whether this member has all that its leader has committed, and none of that is of the leader's
 * term. Such a leader lacks a quorum. */
static bool has_stalled_leader(const struct member *m)
{
    struct raft_status s;
    raft_status(m->raft, &s);
    return s.last_term == s.hard_state.term && s.applied == s.hard_state.commit &&
           engine_applied_term(m->engine) < s.last_term;
}

/* The time before the first turn does not count, because a slow disk can make it long. */
static bool has_waited(const struct member *m)
{
    uint64_t since_ms = atomic_load_explicit(&m->no_leader_since_ms, memory_order_relaxed);
    uint64_t quiet_ms = (uint64_t)QUIET_TIMEOUTS * m->cfg.election_ms;
    return (since_ms != 0 || has_stalled_leader(m)) && m->started_ms != 0 &&
           m->now_ms >= MAX(since_ms, m->started_ms) + quiet_ms;
}

static enum suspect_stage stage_of(const struct member *m)
{
    enum raft_doubt doubt = raft_doubt(m->raft);
    if (doubt == RAFT_DOUBT_FORKED) {
        return SUSPECT_FORKED;
    }
    if (!suspect_incomplete(m)) {
        return SUSPECT_WHOLE;
    }
    if (doubt != RAFT_DOUBT_LOST) {
        return SUSPECT_FETCHING;
    }
    bool refilling = raft_doubt_refilling(m->raft);
    /* A new member is reported only if it finds no leader that can commit. */
    if (!suspect_has_run(m) && (refilling || !has_waited(m))) {
        return SUSPECT_WHOLE;
    }
    return refilling ? SUSPECT_FETCHING : SUSPECT_WAITING;
}

void suspect_contradicted(struct member *m, const struct raft_message *message)
{
    if (m->cfg.force_new_cluster || engine_member_removed(m->engine, message->from)) {
        return; /* the sender leads the cluster that this member has left */
    }
    struct raft_status status;
    raft_status(m->raft, &status);
    /* A store that has keys, although the log has no entry of an elected leader, was restored from
     * a snapshot. The sender may lead the cluster that the restore replaces. Its entries would not
     * fit this store, so the member must not repair itself from it. */
    if (status.last_term == 1 && engine_revision(m->engine) > 1) {
        log_error(m->cfg.log, "message contradicts what this member's log holds",
                  F_HEX("from", message->from),
                  F_STR("hint", "restore every member from the snapshot, or empty this one"));
        return;
    }
    raft_doubt_contradicted(m->raft, message);
}

/* ---- reports ---- */

/* Lists the other voters in `text`, if that is not NULL, and says which are not connected. Returns
 * the sum of their ids. */
static uint64_t list_voters(struct member *m, struct bytes *text)
{
    size_t n = 0;
    struct member_info *peers = member_peers(m, &n);
    const struct member_transport *t = m->cfg.transport;
    uint64_t absent = 0;
    for (size_t i = 0; i < n; i++) {
        if (peers[i].id == m->cfg.member_id || peers[i].is_learner) {
            continue;
        }
        bool is_connected = t != NULL && t->active_since_ms(t->arg, peers[i].id) != 0;
        absent += is_connected ? 0 : peers[i].id;
        if (text != NULL) {
            bytes_printf(text, "%s%s (%" PRIx64 ", %s)", text->len > 0 ? ", " : "", peers[i].name,
                         peers[i].id, is_connected ? "connected" : "absent");
        }
    }
    free(peers);
    return absent;
}

static void report_waiting(struct member *m, enum repair_subject subject)
{
    struct bytes voters = {0};
    m->suspect.absent = list_voters(m, &voters);
    repair_step(m->cfg.repairs, subject, "wait-for-quorum",
                "the member lacks data that it may have acknowledged, so it does not vote. It "
                "waits for a leader among %.*s. Start any that are absent. If too few of them "
                "still have their data, run `pintle recover` on the host of one that has, or "
                "`pintleutl recover` if it was set up by hand",
                (int)voters.len, voters.len > 0 ? (const char *)voters.data : "");
    bytes_deinit(&voters);
}

static void report(struct member *m, enum suspect_stage stage)
{
    enum repair_subject subject = m->suspect.log_replaced ? REPAIR_LOG : REPAIR_DIRECTORY;
    switch (stage) {
    case SUSPECT_WHOLE:
        repair_done(m->cfg.repairs, subject, "the member takes part in the cluster");
        m->suspect.log_replaced = false;
        /* Publish again at once, because an earlier proposal may have been lost in the repair's
         * election, or hidden by its snapshot. */
        m->publishing = false;
        break;
    case SUSPECT_WAITING:
        report_waiting(m, subject);
        break;
    case SUSPECT_FETCHING:
        repair_step(m->cfg.repairs, subject, "fetch",
                    "the member fetches the missing entries from the leader");
        break;
    case SUSPECT_FORKED:
        repair_step(m->cfg.repairs, subject, "stop", FORKED_TEXT);
        break;
    }
    m->suspect.reported = stage;
}

static void report_member_ahead(struct member *m)
{
    uint64_t ahead =
        has_waited(m) && !suspect_incomplete(m) ? raft_member_ahead(m->raft) : RAFT_NONE;
    if (ahead != RAFT_NONE && ahead != m->suspect.ahead) {
        log_warn(m->cfg.log, "this member votes only for a log that is as recent as that member's",
                 F_HEX("member-ahead", ahead),
                 F_STR("next-step", "let that member reach a majority of the voters"));
    }
    m->suspect.ahead = ahead;
}

void suspect_turn(struct member *m)
{
    enum suspect_stage stage = stage_of(m);
    if (stage != m->suspect.reported ||
        (stage == SUSPECT_WAITING && list_voters(m, NULL) != m->suspect.absent)) {
        report(m, stage);
    }
    report_member_ahead(m);
    /* Stop only when the log has synced the new state, so that the next start finds it and refuses
     * to run too. */
    if (m->n_log_inflight > 0 || stage == SUSPECT_WHOLE || raft_has_actions(m->raft)) {
        return;
    }
    if (stage == SUSPECT_FORKED) {
        member_fail(m, ERR_INVALID, FORKED_TEXT);
    } else if (raft_doubt(m->raft) == RAFT_DOUBT_LOST && suspect_has_run(m) && !m->cfg.self_heal) {
        member_fail(m, ERR_INVALID, SUSPECT_HEALING_OFF);
    }
}
