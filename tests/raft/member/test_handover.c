/* test_handover.c - what a leader tells its followers, and when it hands the leadership over. */
#include "tests/raft/member/rig.h"

#include <sched.h>

enum { ALL = 0x7 };

static struct raft_report told(struct rig *r, size_t i)
{
    return r->peers[i].last[RAFT_MSG_HEARTBEAT]->report;
}

static bool is_told(struct rig *r, size_t i, unsigned flag)
{
    return r->peers[i].n_got[RAFT_MSG_HEARTBEAT] > 0 && (told(r, i).flags & flag) != 0;
}

static bool hands_to(struct rig *r, size_t i)
{
    return rig_raft(r).transferee == MEMBER_ID(i);
}

static unsigned n_handovers(struct rig *r)
{
    return rig_logged(r, "the leader gives way");
}

/* A leader of three whose followers reach everybody. */
static struct rig *replaceable_leader(void **state)
{
    struct rig *r = rig_leader(state, 3);
    r->peers[1].report.voters = r->peers[2].report.voters = ALL;
    rig_run(r, TICK);
    return r;
}

static struct ask *transfer(struct rig *r, size_t i)
{
    return rig_ask(r, (struct member_op){.kind = MEMBER_TRANSFER, .target = MEMBER_ID(i)});
}

/* --- reports --- */

static void each_follower_hears_how_the_others_do_without_it(void **state)
{
    static const struct {
        struct raft_report report;
        uint64_t troubles;
        uint32_t sync_ms;
        uint64_t missing;
    } rows[] = {
        {{.flags = REPORT_PRESENT, .sync_ms = 30, .offers = OFFER_PRESENT}, 0, 30, 0},
        {{.flags = REPORT_PRESENT, .sync_ms = 30}, DISK_HUNG, 30, 0},
        {{.flags = REPORT_PRESENT | REPORT_LAGGING}, 0, LEAD_NEVER, 0},
        {{.flags = REPORT_PRESENT | REPORT_NARROW}, 0, LEAD_NEVER, 4},
        {{0}, 0, 0, 0},
    };
    struct rig *r = rig_leader(state, 3);
    r->peers[1].report.sync_ms = 20;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        r->peers[2].report = rows[i].report;
        r->peers[2].troubles = rows[i].troubles;
        rig_run(r, 2 * TICK);
        bool everyone = rows[i].report.offers != 0;
        assert_int_equal(told(r, 1).flags, REPORT_PRESENT);
        assert_int_equal(told(r, 1).sync_ms, rows[i].sync_ms);
        assert_int_equal(told(r, 1).voters, rows[i].missing);
        assert_int_equal(told(r, 1).applied, rig_raft(r).applied);
        assert_int_equal(told(r, 1).offers, OFFER_PRESENT | (everyone ? OFFER_EVERYONE : 0));
        assert_int_equal(told(r, 2).offers, told(r, 1).offers);
        assert_int_equal(told(r, 2).sync_ms, 20);
        assert_int_equal(member_status(r->m).promoters,
                         everyone ? PROMOTERS_ALL : PROMOTERS_LEADER);
    }
}

static void a_silent_follower_is_lost_after_an_election_timeout(void **state)
{
    struct rig *r = rig_leader(state, 3);
    r->peers[2].silent = r->peers[3].silent = true;
    assert_after(r, ELECTION + 1, !health_is_heard(r->m, health_peer(r->m, MEMBER_ID(2))));
    assert_after(r, TICK - 1, is_told(r, 2, REPORT_LOST));
    assert_int_equal(told(r, 1).voters, 4);
    r->peers[2].silent = false;
    assert_answer(rig_change(r, MEMBER_ADD, 3), OK);
    assert_after(r, ELECTION + 2 * TICK, is_told(r, 3, REPORT_LOST));
}

static void a_follower_that_takes_no_entries_has_its_link_checked(void **state)
{
    static const struct {
        enum link_news check;
        uint32_t sync_ms;
        unsigned lost_ms; /* after the first check */
    } rows[] = {{LINK_NEWS_CHECK_NARROW, 0, 600},
                {LINK_NEWS_CHECK_SILENT, 0, 1500},
                {LINK_NEWS_CHECK_SILENT, 400, 1500}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_leader(state, 3);
        r->peers[2].stuck = true;
        r->peers[2].check = rows[i].check;
        r->peers[2].report.sync_ms = rows[i].sync_ms;
        rig_put(r, 1);
        assert_after(r, TICK + 2 * rows[i].sync_ms + ELECTION / 2, r->peers[2].n_checks == 1);
        const struct peer_health *p = health_peer(r->m, MEMBER_ID(2));
        assert_int_equal(health_blocked_ms(r->m, p), ELECTION / 2);
        assert_after(r, rows[i].lost_ms, is_told(r, 2, REPORT_LOST));
        rig_link(r, 2, LINK_NEWS_CHECK_WHOLE);
        assert_after(r, TICK, !is_told(r, 2, REPORT_LOST));
        r->peers[2].troubles = DISK_SHORT;
        assert_after(r, TICK, health_blocked_ms(r->m, p) == 0);
        assert_int_equal(r->peers[1].n_checks, 0);
    }
}

static void etcd_beside_a_slow_leader_is_taken_to_share_its_disk(void **state)
{
    struct rig *r = rig_leader(state, 3);
    r->peers[2].report = (struct raft_report){0};
    r->peers[2].stuck = r->log_hangs = true;
    rig_put(r, 1);
    rig_run(r, 2 * TICK);
    assert_after(r, 3 * TICK, health_blocked_ms(r->m, health_peer(r->m, MEMBER_ID(2))) == 0);
}

static void a_leader_that_commits_nothing_says_so(void **state)
{
    struct rig *r = rig_leader(state, 3);
    r->peers[1].stuck = r->peers[2].stuck = true;
    rig_put(r, 1);
    assert_after(r, ELECTION / 2, is_told(r, 1, REPORT_SURVEY));
    assert_after(r, REQUEST_TIMEOUT - ELECTION / 2, is_told(r, 1, REPORT_STALLED));
    assert_int_equal(member_status(r->m).unfit, UNFIT_STALLED);
}

static void a_leader_has_contact_only_through_a_commit_and_a_quorum(void **state)
{
    struct rig *r = rig_follower(state, 3);
    r->peers[1].silent = r->peers[2].stuck = true;
    r->leader = NULL;
    rig_deliver(r, rig_message(r, 1, RAFT_MSG_TIMEOUT_NOW, 0));
    rig_deliver(r, rig_message(r, 2, RAFT_MSG_VOTE_RESP, 0));
    assert_after(r, TICK, is_told(r, 2, REPORT_UNPROVEN));
    assert_false(is_told(r, 2, REPORT_STALLED));
    assert_after(r, 3 * ELECTION - TICK, member_status(r->m).unfit == UNFIT_NO_LEADER);

    for (size_t n = 3; n <= 4; n++) {
        r = rig_leader(state, n);
        r->peers[1].silent = true;
        rig_run(r, ELECTION);
        r->peers[2].silent = true;
        assert_after(r, ELECTION / 2 + TICK, health_silence_ms(r->m) >= TICK);
        rig_run(r, 2 * ELECTION);
        assert_false(member_status(r->m).is_leader);
    }
}

static void a_leader_is_unfit_for_its_disk_only_if_the_others_are_faster(void **state)
{
    for (int slow = 0; slow <= 1; slow++) {
        struct rig *r = rig_leader(state, 3);
        r->peers[1].report.sync_ms = slow ? 3 * ELECTION : 0;
        r->log_hangs = true;
        rig_put(r, 1);
        rig_run(r, 3 * ELECTION);
        assert_int_equal(member_status(r->m).unfit, slow ? FIT : UNFIT_DISK);
    }
}

static void a_leader_that_applies_nothing_is_behind(void **state)
{
    struct rig *r = rig_leader(state, 3);
    r->m->budgets.tail_bytes = 0;
    rig_put(r, 1);
    assert_after(r, TICK + 2 * ELECTION, member_status(r->m).unfit == UNFIT_BEHIND);
}

/* --- giving way --- */

static void a_leader_with_a_hung_log_hands_over_and_resigns_if_that_fails(void **state)
{
    for (int etcd = 0; etcd <= 1; etcd++) {
        struct rig *r = replaceable_leader(state);
        if (etcd) {
            r->peers[1].report = r->peers[2].report = (struct raft_report){0};
        }
        r->peers[1].linked_since_ms = 2;
        r->log_hangs = true;
        rig_run(r, TICK / 2);
        rig_put(r, 1);
        rig_run(r, ELECTION);
        assert_after(r, TICK / 2, hands_to(r, 2));
        assert_logged(r, "cause:its disk is much slower than a quorum's,transferee-member-id:c3}");
        assert_true(rig_repair_is(r, REPAIR_DISK, "hand-over"));
        assert_after(r, ELECTION, !member_status(r->m).is_leader);
        assert_true(is_told(r, 1, REPORT_RESIGNS) && is_told(r, 2, REPORT_RESIGNS));
        assert_int_equal(told(r, 1).applied, rig_raft(r).applied);
        assert_int_equal(r->peers[1].last[RAFT_MSG_HEARTBEAT]->term, rig_raft(r).hard_state.term);
        assert_logged(r, "step:hand-over");
        assert_int_equal(r->m->health.n_given_up, 1);
        r->log_hangs = false;
        assert_after(r, 10 * ELECTION, !r->m->health.reluctant);
    }
}

static void a_stalled_leader_resigns_later_each_time_until_it_forgets(void **state)
{
    static const struct {
        unsigned calm_ms, patience_ms;
    } rows[] = {{ELECTION, 4000}, {ELECTION, 8000}, {115 * ELECTION, 5000}, {ELECTION, 8000}};
    struct rig *r = replaceable_leader(state);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        rig_run(r, rows[i].calm_ms);
        r->peers[1].stuck = r->peers[2].stuck = true;
        rig_put(r, 1);
        assert_after(r, rows[i].patience_ms, !member_status(r->m).is_leader);
        assert_int_equal(rig_logged(r, "of the others is sound,transferee-member-id:0}"), i + 1);
        r->peers[1].stuck = r->peers[2].stuck = false;
        rig_elect(r);
    }
}

static void a_working_leader_moves_ever_more_rarely(void **state)
{
    static const unsigned rows[] = {2100, 3000, 6000, 12000, 24000, 24000};
    struct rig *r = replaceable_leader(state);
    r->peers[2].silent = true;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_after(r, rows[i], n_handovers(r) == i + 1);
        assert_true(hands_to(r, 1));
        assert_false(r->m->health.reluctant);
    }
    assert_int_equal(rig_logged(r, "another member reaches more voters"), ARRAY_LEN(rows));
}

static void a_gain_in_reach_must_last_without_a_break(void **state)
{
    struct rig *r = replaceable_leader(state);
    r->peers[2].silent = true;
    rig_run(r, 3 * ELECTION / 2);
    r->peers[1].report.voters = 0x3;
    rig_run(r, TICK);
    r->peers[1].report.voters = ALL;
    assert_after(r, 2 * TICK + ELECTION, hands_to(r, 1));
}

static void a_leader_without_space_hands_over_to_a_member_with_room(void **state)
{
    struct rig *r = replaceable_leader(state);
    r->peers[1].troubles = DISK_SHORT;
    r->peers[2].report = (struct raft_report){0};
    rig_run(r, TICK);
    atomic_store(&r->m->disk.disk_bytes, SPACE_LOW_BYTES / 2);
    atomic_store(&r->m->disk.measured, true);
    rig_settle(r);
    assert_after(r, TICK, hands_to(r, 2));
    assert_logged(
        r, "subject:space,step:hand-over,detail:the disk is nearly full; leadership goes to c3");
}

static void a_leader_steps_down_after_a_pause_longer_than_a_timeout_and_a_tick(void **state)
{
    static const struct {
        size_t n;
        unsigned pause_ms;
        bool heals, is_late, stays;
    } rows[] = {{2, 300, true, false, true},  {2, 301, true, true, true},
                {2, 1100, true, true, true},  {2, 1101, true, false, false},
                {2, 1101, false, true, true}, {1, 1101, true, true, true}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_leader(state, rows[i].n);
        r->m->cfg.self_heal = rows[i].heals;
        rig_jump(r, rows[i].pause_ms);
        assert_int_equal(member_status(r->m).is_leader, rows[i].stays);
        assert_int_equal(rig_metric(r, "etcd_server_heartbeat_send_failures_total"),
                         rows[i].is_late);
        assert_int_equal(rig_logged(r, "leader failed to send out heartbeat on time"),
                         rows[i].is_late);
        assert_int_equal(rig_logged(r, "the leader stood still for 1101 ms"), !rows[i].stays);
        assert_int_equal(rig_repair_is(r, REPAIR_CLOCK, NULL), rows[i].stays);
        rig_elect(r);
        assert_true(rig_repair_is(r, REPAIR_CLOCK, NULL));
    }
}

static void a_new_term_forgets_what_the_last_one_has_measured(void **state)
{
    struct rig *r = replaceable_leader(state);
    const struct peer_health *p = health_peer(r->m, MEMBER_ID(2));
    r->peers[2].report.flags |= REPORT_NARROW;
    rig_run(r, ELECTION / 2);
    rig_follow(r, 1);
    rig_elect(r);
    assert_after(r, TICK + ELECTION, hands_to(r, 1)); /* the first tick finds the peer current */

    r->peers[2].report.flags = REPORT_PRESENT;
    rig_run(r, 5 * ELECTION);
    rig_follow(r, 1);
    assert_int_equal(p->told.flags, 0);
    r->leader->report.flags |= REPORT_LOST;
    rig_run(r, TICK);
    r->peers[2].report.priority = 2;
    rig_elect(r);
    assert_false(member_is_stranded(r->m));
    rig_run(r, 3 * ELECTION);
    assert_logged(r, "the leader gives way");
}

static void a_handover_that_took_long_still_counts_as_failed(void **state)
{
    struct rig *r = replaceable_leader(state);
    r->peers[1].report.sync_ms = r->peers[2].report.sync_ms = 300;
    r->log_hangs = true;
    rig_put(r, 1);
    assert_after(r, 4 * 300, hands_to(r, 1));
    assert_after(r, 2 * ELECTION, !member_status(r->m).is_leader);
}

/* --- priorities --- */

static void each_failed_handover_doubles_the_probation(void **state)
{
    struct rig *r = replaceable_leader(state);
    r->peers[2].report.priority = 2;
    assert_after(r, 2 * TICK, (told(r, 2).offers & OFFER_ASKED) != 0);
    assert_int_equal(told(r, 1).offers & OFFER_ASKED, 0);
    assert_after(r, TICK, hands_to(r, 2));
    assert_logged(r, "cause:another member has a higher priority,transferee-member-id:c3}");
    assert_after(r, ELECTION + 6 * ELECTION + TICK, n_handovers(r) == 2);
    assert_after(r, ELECTION + 12 * ELECTION + TICK, n_handovers(r) == 3);
}

static void a_witness_rests_longer_after_each_attempt_until_it_forgets(void **state)
{
    static const unsigned rows[] = {200, 1100, 2000, 4000, 8000, 16000, 32000, 32000};
    struct rig *r = replaceable_leader(state);
    r->m->cfg.preference = LEAD_WITNESS;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_after(r, rows[i], n_handovers(r) == i + 1);
    }
    r->m->cfg.preference = 0;
    assert_after(r, 120 * ELECTION, r->m->health.priority.n_yields == 0);
}

static void a_member_that_trails_begins_its_probation_again(void **state)
{
    struct rig *r = replaceable_leader(state);
    const struct peer_health *p = health_peer(r->m, MEMBER_ID(2));
    assert_int_equal(priority_trail_ms(r->m, p), 0);
    r->peers[2].stuck = true;
    rig_put(r, 1);
    rig_run(r, 8 * TICK);
    assert_int_equal(priority_trail_ms(r->m, p), 7 * TICK);
    r->peers[2].stuck = false;
    rig_put(r, 1);
    r->peers[2].stuck = true;
    rig_put(r, 1);
    rig_run(r, TICK);
    assert_int_equal(priority_trail_ms(r->m, p), 8 * TICK);
    r->peers[2].stuck = false;
    r->peers[2].report.priority = 2;
    rig_put(r, 1);
    assert_after(r, 3 * TICK + 3 * ELECTION, hands_to(r, 2));
}

static void a_follower_counts_the_falls_of_preferred_leaders_and_pardons_them(void **state)
{
    struct rig *r = rig_follower(state, 3);
    const struct peer_record *first = &health_peer(r->m, MEMBER_ID(1))->record;
    r->peers[1].report.priority = 2;
    for (unsigned n = 1; n <= 2; n++) {
        rig_run(r, TICK);
        rig_follow(r, 2);
        rig_run(r, n == 1 ? TICK : 0); /* the second term ends before a heartbeat */
        rig_follow(r, 1);
        assert_int_equal(first->n_falls, n);
        assert_int_equal(health_peer(r->m, MEMBER_ID(2))->record.n_falls, 0);
    }
    assert_after(r, 600 * ELECTION, first->n_falls == 0);
}

/* --- on request --- */

static void a_transfer_needs_a_leader_and_a_voter_that_is_no_witness(void **state)
{
    struct rig *r = rig_leader(state, 3);
    r->peers[2].report.priority = 0;
    rig_run(r, TICK);
    assert_answer(transfer(r, 0), OK);
    assert_answer(transfer(r, 3), ERR_BAD_TRANSFEREE);
    assert_answer(transfer(r, 2), ERR_BAD_TRANSFEREE);
    assert_logged(r, "with --leader-priority=0,transferee-member-id:c3}");
    struct ask *a = transfer(r, 1);
    assert_logged(r, "leadership transfer starting");
    r->peers[1].linked_since_ms = 0;
    assert_after(r, REQUEST_TIMEOUT, a->answered);
    assert_answer(a, ERR_TIMEOUT_TRANSFER);
    a = transfer(r, 1);
    rig_follow(r, 1);
    assert_answer(a, OK);
    assert_logged(r, "leadership transfer finished");
    assert_false(is_told(r, 2, REPORT_RESIGNS));
    assert_answer(transfer(r, 1), ERR_NOT_LEADER);
}

static void a_successor_gets_the_time_for_four_syncs(void **state)
{
    static const struct {
        uint32_t sync_ms, lasts_ms;
    } rows[] = {{0, 1000}, {250, 1000}, {251, 1100}, {500, 2100}, {2999, 12000}, {3000, 1000}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_leader(state, 3);
        r->peers[1].report.sync_ms = rows[i].sync_ms;
        rig_run(r, TICK);
        transfer(r, 1);
        /* Raft looks at a transfer once in each election timeout. */
        assert_after(r, (rows[i].lasts_ms + ELECTION - 1) / ELECTION * ELECTION, !hands_to(r, 1));
    }
}

/* member_hand_over blocks, so it gets a thread while the test takes the turns. */
static struct {
    pthread_t thread;
    enum err result;
} stop;

static void *hand_over(void *member)
{
    stop.result = member_hand_over(member, ELECTION / 2);
    return NULL;
}

static struct rig *begin_stop(struct rig *r)
{
    assert_int_equal(pthread_create(&stop.thread, NULL, hand_over, r->m), 0);
    while (!r->m->health.priority.leaving) {
        (void)sched_yield();
        rig_settle(r);
    }
    return r;
}

static enum err end_stop(struct rig *r, unsigned after_ms)
{
    assert_after(r, after_ms, r->m->transfers.first == NULL);
    assert_int_equal(pthread_join(stop.thread, NULL), 0);
    return stop.result;
}

static void a_planned_stop_waits_only_for_a_possible_successor(void **state)
{
    struct rig *r = begin_stop(rig_follower(state, 3));
    assert_int_equal(end_stop(r, 0), OK);
    assert_logged(r, "skipped leadership transfer; local server is not leader");
    r->leader->report.offers |= OFFER_ASKED;
    rig_run(r, ELECTION);
    assert_int_equal(r->peers[2].n_checks, 0);

    r = begin_stop(rig_leader(state, 1));
    assert_int_equal(end_stop(r, 0), OK);
    assert_logged(r, "skipped leadership transfer for single voting member cluster");

    r = rig_leader(state, 2);
    r->peers[1].linked_since_ms = 0;
    assert_int_equal(end_stop(begin_stop(r), 0), ERR_UNHEALTHY);

    assert_int_equal(end_stop(begin_stop(rig_leader(state, 2)), ELECTION / 2),
                     ERR_TIMEOUT_TRANSFER);

    r = begin_stop(rig_leader(state, 2));
    r->peers[1].linked_since_ms = 0;
    rig_settle(r);
    assert_int_equal(end_stop(r, 0), ERR_UNHEALTHY);

    r = rig_leader(state, 2);
    r->peers[1].report.priority = 0;
    rig_run(r, TICK);
    rig_follow(begin_stop(r), 1);
    r->peers[1].linked_since_ms = 0;
    assert_int_equal(end_stop(r, 2 * TICK), OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(each_follower_hears_how_the_others_do_without_it),
        RIG_TEST(a_silent_follower_is_lost_after_an_election_timeout),
        RIG_TEST(a_follower_that_takes_no_entries_has_its_link_checked),
        RIG_TEST(etcd_beside_a_slow_leader_is_taken_to_share_its_disk),
        RIG_TEST(a_leader_that_commits_nothing_says_so),
        RIG_TEST(a_leader_has_contact_only_through_a_commit_and_a_quorum),
        RIG_TEST(a_leader_is_unfit_for_its_disk_only_if_the_others_are_faster),
        RIG_TEST(a_leader_that_applies_nothing_is_behind),
        RIG_TEST(a_leader_with_a_hung_log_hands_over_and_resigns_if_that_fails),
        RIG_TEST(a_stalled_leader_resigns_later_each_time_until_it_forgets),
        RIG_TEST(a_working_leader_moves_ever_more_rarely),
        RIG_TEST(a_gain_in_reach_must_last_without_a_break),
        RIG_TEST(a_leader_without_space_hands_over_to_a_member_with_room),
        RIG_TEST(a_leader_steps_down_after_a_pause_longer_than_a_timeout_and_a_tick),
        RIG_TEST(a_new_term_forgets_what_the_last_one_has_measured),
        RIG_TEST(a_handover_that_took_long_still_counts_as_failed),
        RIG_TEST(each_failed_handover_doubles_the_probation),
        RIG_TEST(a_witness_rests_longer_after_each_attempt_until_it_forgets),
        RIG_TEST(a_member_that_trails_begins_its_probation_again),
        RIG_TEST(a_follower_counts_the_falls_of_preferred_leaders_and_pardons_them),
        RIG_TEST(a_transfer_needs_a_leader_and_a_voter_that_is_no_witness),
        RIG_TEST(a_successor_gets_the_time_for_four_syncs),
        RIG_TEST(a_planned_stop_waits_only_for_a_possible_successor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
