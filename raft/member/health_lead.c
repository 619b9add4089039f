/* health_lead.c - what a leader tells its followers, and when it gives up the leadership; see
 * health.h. */
#include <inttypes.h>

#include "raft/member/health.h"
#include "raft/member/internal.h"

/* A leader that still works waits half this many election timeouts between two handovers, doubled
 * for each recent one. */
#define RETRY_ELECTIONS 3u
#define RETRY_DOUBLINGS_MAX 4u
/* The count of recent handovers is reset after this many election timeouts without one. */
#define FORGET_ELECTIONS 120u
/* A leader that has given way for its disk or for a stall is a reluctant candidate for this many
 * election timeouts. */
#define SIT_OUT_ELECTIONS 10u

static const char *const cause_texts[] = {
    [LEAD_STAYS] = "",
    [LEAD_DISK] = "its disk is much slower than a quorum's",
    [LEAD_STALL] = "it cannot commit, and a quorum of the others is sound",
    [LEAD_SPACE] = "its disk is nearly full",
    [LEAD_REACH] = "another member reaches more voters",
    [LEAD_PRIORITY] = "", /* see priority_yield */
};

/* --- the view --- */

/* The peer's sync time. etcd sends no reports, and so gives no figure. */
static uint32_t sync_ms_of(const struct member *m, const struct peer_health *p)
{
    if (!health_is_heard(m, p)) {
        return 0;
    }
    if (p->report.flags != 0) {
        return p->report.sync_ms;
    }
    /* If this leader's disk is slow too, the peer's late acknowledgements are more likely due to
     * shared storage than to its link, so they count as its sync time. */
    bool shared = 2 * (uint64_t)health_peak_ms(m) >= m->cfg.election_ms && p->owes_since_ms != 0;
    return shared ? (uint32_t)(m->health.now_ms - p->owes_since_ms) : 0;
}

uint64_t health_blocked_ms(const struct member *m, const struct peer_health *p)
{
    uint64_t owed_ms = p->owes_since_ms == 0 ? 0 : m->health.now_ms - p->owes_since_ms;
    uint64_t disk_ms = 2 * (uint64_t)sync_ms_of(m, p);
    bool explained = owed_ms <= disk_ms || (p->troubles & DISK_SHORT) != 0;
    return explained || !health_is_heard(m, p) ? 0 : owed_ms - disk_ms;
}

/* Whether the link to `p` does not work, judged by what the leader sees and not by the peer's
 * reports: the peer is silent, large packets get lost, or it acknowledges no entries. */
static bool is_lost(const struct member *m, const struct peer_health *p)
{
    bool silent =
        !health_is_heard(m, p) && m->health.now_ms > m->health.elected_ms + m->cfg.election_ms;
    bool blocked = health_blocked_ms(m, p) >= 2u * (uint64_t)m->cfg.election_ms;
    return silent || p->narrow_since_ms != 0 || (blocked && !health_link_is_whole(m, p));
}

static struct lead_voter describe(const struct member *m, const struct peer_health *p)
{
    const struct member_transport *t = m->cfg.transport;
    bool heard = health_is_heard(m, p);
    bool is_foreign = history_is_foreign_peer(m, p->id);
    return (struct lead_voter){
        .heard = heard,
        .missing = is_lost(m, p) || (heard && (p->report.flags & REPORT_NARROW) != 0),
        .lagging = heard && (p->report.flags & REPORT_LAGGING) != 0,
        .current = p->replicating && health_blocked_ms(m, p) < m->cfg.election_ms,
        .checked = health_link_is_whole(m, p),
        .short_of_space = heard && (p->troubles & DISK_SHORT) != 0,
        .sync_ms = sync_ms_of(m, p),
        .reach = heard ? p->report.voters : 0,
        .linked_since_ms = t == NULL || is_foreign ? 0 : t->active_since_ms(t->arg, p->id),
        .preference = health_preference(&p->report),
        .surveys = (p->report.offers & OFFER_PRESENT) != 0,
        .trail_ms = priority_trail_ms(m, p),
        .sound_ms = p->record.sound_since_ms == 0 ? 0 : m->health.now_ms - p->record.sound_since_ms,
        .n_falls = p->record.n_falls,
    };
}

/* Gathers the input of lead.h. v->self is LEAD_NOBODY if this leader has been removed from the
 * voters. */
static void take_view(struct member *m, struct lead_view *v)
{
    const struct health *h = &m->health;
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    v->election_ms = m->cfg.election_ms;
    v->stalled_ms = h->now_ms - h->stalled_since_ms;
    v->n_given_up = h->n_given_up;
    v->self = LEAD_NOBODY;
    v->n_voters = voters->n;
    uint64_t present = 0;
    uint64_t unreported = 0;
    for (size_t i = 0; i < voters->n; i++) {
        const struct peer_health *p = health_peer(m, voters->id[i]);
        const struct peer_health just_added = {.id = voters->id[i]};
        if (voters->id[i] == m->cfg.member_id) {
            v->self = i;
            v->voters[i] = (struct lead_voter){.heard = true,
                                               .short_of_space = m->disk.level != SPACE_AMPLE,
                                               .preference = m->cfg.preference,
                                               .sync_ms = health_sync_ms(m)};
        } else {
            v->voters[i] = describe(m, p != NULL ? p : &just_added);
        }
        present |= (uint64_t)!v->voters[i].missing << i;
        unreported |= (uint64_t)(p == NULL || p->report.flags == 0) << i;
    }
    uint64_t heard = 0;
    for (size_t i = 0; i < voters->n; i++) {
        heard |= (uint64_t)v->voters[i].heard << i;
    }
    for (size_t i = 0; i < voters->n; i++) {
        if (i == v->self) {
            v->voters[i].reach = present;
        } else if ((unreported >> i & 1u) != 0 && v->voters[i].heard) {
            /* A voter that sends no reports, such as etcd, cannot say which voters it reaches. When
             * that matters, it is assumed to reach all that answer the leader. */
            v->voters[i].reach = lead_wants_survey(v) ? heard : 0;
        }
    }
}

uint64_t health_successor(struct member *m)
{
    struct lead_view v;
    take_view(m, &v);
    size_t best = lead_best_successor(&v);
    return best != LEAD_NOBODY ? raft_conf(m->raft)->voters.id[best] : RAFT_NONE;
}

/* A transfer needs several syncs: the successor's of the last entries and of its vote, and the
 * voters' of theirs. If raft gave up the transfer before that and took proposals again, the
 * successor would lose the election for its shorter log. */
void health_transfer(struct member *m, uint64_t successor)
{
    const struct peer_health *p = health_peer(m, successor);
    uint64_t sync_ms = p != NULL ? sync_ms_of(m, p) : 0;
    uint64_t needed_ms = LEAD_ELECTION_SYNCS * sync_ms;
    raft_transfer_leader(m->raft, successor);
    if (needed_ms > m->cfg.election_ms &&
        sync_ms < LEAD_HUNG_ELECTIONS * (uint64_t)m->cfg.election_ms) {
        raft_extend_transfer(
            m->raft, (uint32_t)((needed_ms - m->cfg.election_ms) / m->cfg.heartbeat_ms + 1));
    }
}

/* --- reports --- */

static size_t place_of(const struct raft_ids *voters, uint64_t id)
{
    for (size_t i = 0; i < voters->n; i++) {
        if (voters->id[i] == id) {
            return i;
        }
    }
    return LEAD_NOBODY;
}

static void prepare_reports(struct member *m, const struct lead_view *v, bool proven)
{
    struct health *h = &m->health;
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    unsigned flags = REPORT_PRESENT | (lead_wants_survey(v) ? REPORT_SURVEY : 0) |
                     (v->stalled_ms >= m->request_timeout_ms ? REPORT_STALLED : 0) |
                     (proven ? 0 : REPORT_UNPROVEN);
    uint64_t missing = 0;
    for (size_t i = 0; i < voters->n; i++) {
        missing |= (uint64_t)(v->voters[i].missing && !history_is_foreign_peer(m, voters->id[i]))
                   << i;
    }
    for (struct peer_health *p = h->peers; p < h->peers + h->n_peers; p++) {
        p->told =
            (struct raft_report){.flags = (uint8_t)(flags | (is_lost(m, p) ? REPORT_LOST : 0)),
                                 .sync_ms = lead_sync_without(v, place_of(voters, p->id)),
                                 .applied = engine_applied_index(m->engine),
                                 .voters = missing};
        if (2 * health_blocked_ms(m, p) >= m->cfg.election_ms) {
            health_check_link(m, p);
        }
    }
    h->others_sync_ms = lead_sync_without(v, v->self);
}

/* Record which members are healthy, and ask each candidate for the leadership which peers it reaches. */
static void prepare_offers(struct member *m, const struct lead_view *v)
{
    struct health *h = &m->health;
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    unsigned offers = OFFER_PRESENT | OFFER_EVERYONE;
    for (size_t i = 0; i < voters->n; i++) {
        struct peer_health *p = health_peer(m, voters->id[i]);
        if (p != NULL) {
            priority_watch(m, p, lead_is_sound(v, i));
            p->told.offers = lead_is_heir(v, i) ? OFFER_ASKED : 0;
            offers = v->voters[i].surveys ? offers : OFFER_PRESENT;
        }
    }
    for (size_t i = 0; i < h->n_peers; i++) {
        h->peers[i].told.offers |= (uint8_t)offers;
    }
    health_note_promoters(m, offers);
}

/* --- giving way --- */

/* A last heartbeat with REPORT_RESIGNS starts the quick election. Without it, the followers would
 * wait for their election timeouts. */
void health_stepped_down(struct member *m, uint64_t term)
{
    for (size_t i = 0; i < m->health.n_peers; i++) {
        struct raft_message *last = raft_message_create(RAFT_MSG_HEARTBEAT, 0);
        last->from = m->cfg.member_id;
        last->to = m->health.peers[i].id;
        last->term = term;
        last->report = m->health.peers[i].told;
        last->report.flags |= REPORT_PRESENT | REPORT_RESIGNS;
        act_send(m, last);
    }
}

static void announce(struct member *m, enum lead_cause cause, uint64_t successor)
{
    log_warn(m->cfg.log, "the leader gives way", F_HEX("local-member-id", m->cfg.member_id),
             F_STR("cause", cause_texts[cause]), F_HEX("transferee-member-id", successor));
    if (cause == LEAD_SPACE && successor != RAFT_NONE) {
        repair_step(m->cfg.repairs, REPAIR_SPACE, "hand-over",
                    "the disk is nearly full; leadership goes to %" PRIx64, successor);
    } else if (cause == LEAD_DISK && successor != RAFT_NONE && m->disk.hung_since_ms != 0) {
        repair_step(m->cfg.repairs, REPAIR_DISK, "hand-over",
                    "the disk hangs; leadership goes to %" PRIx64, successor);
    }
}

/* Whether a leader that still works may hand over now. It waits longer after each recent handover,
 * and for LEAD_REACH until the other member's advantage has lasted an election timeout. */
static bool may_move(struct member *m, enum lead_cause cause)
{
    struct health *h = &m->health;
    unsigned doublings = h->n_given_up < RETRY_DOUBLINGS_MAX ? h->n_given_up : RETRY_DOUBLINGS_MAX;
    uint64_t rest_ms = ((uint64_t)RETRY_ELECTIONS * m->cfg.election_ms << doublings) / 2;
    bool lasted = cause != LEAD_REACH || h->now_ms >= h->outreached_since_ms + m->cfg.election_ms;
    return lasted && h->now_ms >= h->given_up_ms + rest_ms;
}

static void give_way(struct member *m, const struct lead_view *v, const struct raft_status *status)
{
    struct health *h = &m->health;
    struct lead_verdict verdict = lead_decide(v);
    if (verdict.cause != LEAD_REACH || h->outreached_since_ms == 0) {
        h->outreached_since_ms = verdict.cause == LEAD_REACH ? h->now_ms : 0;
    }
    bool urgent = verdict.cause == LEAD_DISK || verdict.cause == LEAD_STALL;
    if (status->transferee != RAFT_NONE && h->handed_over_ms != 0) {
        h->handed_over_ms = h->now_ms;
    }
    if (status->transferee != RAFT_NONE) {
        return;
    }
    priority_yield(m, verdict);
    if (verdict.cause == LEAD_STAYS || verdict.cause == LEAD_PRIORITY ||
        (!urgent && !may_move(m, verdict.cause))) {
        return;
    }
    /* An urgent transfer has just failed, so step down instead of trying another. */
    bool failed = urgent && h->now_ms <= h->handed_over_ms + m->cfg.election_ms;
    uint64_t successor = verdict.successor == LEAD_NOBODY || failed
                             ? RAFT_NONE
                             : raft_conf(m->raft)->voters.id[verdict.successor];
    announce(m, verdict.cause, successor);
    h->n_given_up += !failed;
    h->given_up_ms = h->now_ms;
    if (urgent) {
        h->reluctant_until_ms = h->now_ms + (uint64_t)SIT_OUT_ELECTIONS * m->cfg.election_ms;
    }
    if (successor == RAFT_NONE) {
        raft_step_down(m->raft);
    } else {
        h->handed_over_ms = h->now_ms;
        health_transfer(m, successor);
    }
}

/* Records the contact with a quorum, if one has answered within half an election timeout. */
static void note_contact(struct member *m)
{
    struct health *h = &m->health;
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    size_t n = 0;
    for (size_t i = 0; i < voters->n; i++) {
        const struct peer_health *p = health_peer(m, voters->id[i]);
        n += p == NULL || h->now_ms <= p->heard_ms + m->cfg.election_ms / 2;
    }
    h->contact_ms = n > voters->n / 2 ? h->now_ms : h->contact_ms;
}

void health_lead_tick(struct member *m)
{
    struct health *h = &m->health;
    struct raft_status status;
    raft_status(m->raft, &status);
    if (status.hard_state.commit != h->committed || h->committed == status.last_index) {
        h->committed = status.hard_state.commit;
        h->stalled_since_ms = h->now_ms;
    }
    if (h->now_ms >= h->given_up_ms + (uint64_t)FORGET_ELECTIONS * m->cfg.election_ms) {
        h->n_given_up = 0;
    }
    h->leader_index = h->committed;
    bool proven = raft_term_of(m->raft, h->committed) == status.hard_state.term;
    if (proven) {
        note_contact(m);
    }
    struct lead_view v;
    take_view(m, &v);
    if (v.self != LEAD_NOBODY) {
        prepare_reports(m, &v, proven);
        prepare_offers(m, &v);
        give_way(m, &v, &status);
        promotion_tick(m, &v);
    }
}
