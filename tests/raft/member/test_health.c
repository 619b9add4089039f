/* test_health.c - what a member measures of its disk and links, and when it calls itself unfit. */
#include "tests/raft/member/rig.h"

static enum unfit unfit(struct rig *r)
{
    return member_status(r->m).unfit;
}

/* The last answer to a heartbeat of peer 1. */
static struct raft_report answer(struct rig *r)
{
    return r->peers[1].last[RAFT_MSG_HEARTBEAT_RESP]->report;
}

static void hang_log(struct rig *r)
{
    r->log_hangs = true;
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
}

static void sync_slowly(struct rig *r, uint64_t ms)
{
    hang_log(r);
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
    rig_run(r, ms);
    r->log_hangs = false;
    rig_settle(r);
}

/* --- the disk --- */

static void a_sync_counts_for_three_timeouts_and_its_peak_fades(void **state)
{
    struct rig *r = rig_follower(state, 3);
    assert_int_equal(health_peak_ms(r->m), 0);
    assert_int_equal(health_syncing_ms(r->m), 0);
    sync_slowly(r, 800);
    assert_int_equal(health_sync_ms(r->m), 800);
    rig_run(r, 2 * TICK);
    assert_int_equal(answer(r).sync_ms, 800);
    assert_after(r, 3 * ELECTION - 2 * TICK, health_sync_ms(r->m) == 0);
    assert_int_equal(health_peak_ms(r->m), 400);
    assert_after(r, ELECTION, health_peak_ms(r->m) == 200);
    sync_slowly(r, 200); /* no higher than the peak, which therefore goes on fading */
    sync_slowly(r, 1);
    assert_after(r, 2 * ELECTION - 201, health_peak_ms(r->m) == 100);
    rig_run(r, 58 * ELECTION); /* the 32nd halving */
    assert_int_equal(health_peak_ms(r->m), 0);

    sync_slowly(r, 20 * ELECTION);
    sync_slowly(r, 1);
    assert_int_equal(health_peak_ms(r->m), 8 * ELECTION);
}

static void a_pause_of_the_process_is_not_blamed_on_the_disk(void **state)
{
    struct rig *r = rig_follower(state, 3);
    hang_log(r);
    rig_jump(r, 60 * ELECTION);
    assert_int_equal(health_syncing_ms(r->m), 3 * TICK);
}

static void a_hung_log_is_late_then_reported_then_unfit(void **state)
{
    struct rig *r = rig_follower(state, 3);
    hang_log(r);
    assert_after(r, ELECTION / 2, member_status(r->m).sync_is_late);
    assert_after(r, ELECTION / 2, disk_troubles(r->m) == DISK_HUNG);
    assert_after(r, DISK_HANG_REPORT_MS, rig_repair_is(r, REPAIR_DISK, "hung"));
    assert_int_equal(r->peers[1].last[RAFT_MSG_HEARTBEAT_RESP]->vote, DISK_HUNG);
    assert_false(r->m->health.reluctant);
    assert_after(r, ELECTION, unfit(r) == UNFIT_DISK);
    assert_true(r->m->health.reluctant);
    assert_int_equal(member_outage(r->m), OUTAGE_NONE);
    assert_logged(r, "a write to the log does not return");

    r->log_hangs = false;
    rig_settle(r);
    assert_true(rig_repair_is(r, REPAIR_DISK, NULL));
    assert_int_equal(disk_troubles(r->m), 0);
    hang_log(r);
    assert_after(r, ELECTION + DISK_HANG_REPORT_MS, rig_repair_is(r, REPAIR_DISK, "hung"));
}

static void a_commit_of_the_store_counts_for_a_tenth_of_its_time(void **state)
{
    for (int heals = 0; heals <= 1; heals++) {
        struct rig *r = rig_follower(state, 3);
        r->m->cfg.self_heal = heals;
        atomic_store(&r->m->disk.commit_since_ms, rig_now(r));
        rig_run(r, TICK + 10 * ELECTION - 1);
        assert_false(health_store_hangs(r->m));
        rig_run(r, 1);
        assert_int_equal(health_store_hangs(r->m), heals);
        assert_int_equal(health_sync_ms(r->m), heals * ELECTION);
        rig_run(r, DISK_HANG_REPORT_MS);
        assert_int_equal(rig_logged(r, "a write to the store does not return"), heals);
        atomic_store(&r->m->disk.commit_since_ms, 0);
        rig_run(r, TICK);
        assert_int_equal(health_sync_ms(r->m), 0);
        assert_int_equal(health_peak_ms(r->m), heals * 1100);
    }
}

static void a_hung_log_is_an_outage_at_three_quarters_of_the_window(void **state)
{
    for (int by_bytes = 0; by_bytes <= 1; by_bytes++) {
        struct rig *r = rig_follower(state, 3);
        r->log_hangs = true;
        size_t entry_bytes = rig_put(r, 100)->op.n_bytes;
        size_t window = by_bytes ? 40 : RAFT_INFLIGHT;
        r->m->budgets.inflight_bytes = by_bytes ? window * entry_bytes : SIZE_MAX;
        for (size_t n = 2; n < window / 4 * 3; n++) {
            rig_put(r, 100);
        }
        rig_run(r, 4 * ELECTION);
        rig_put(r, 100);
        assert_after(r, TICK, member_outage(r->m) == OUTAGE_SHORT);
    }
}

static void etcd_shows_by_its_commits_that_it_can_spare_a_disk(void **state)
{
    for (int commits = 0; commits <= 1; commits++) {
        struct rig *r = rig_follower(state, 3);
        r->peers[2].report = (struct raft_report){0};
        rig_follow(r, 2);
        r->log_hangs = true;
        struct raft_message *append = rig_message(r, 2, RAFT_MSG_APP, 1);
        append->index = r->last_index;
        append->log_term = r->term;
        append->commit = r->last_index + (uint64_t)commits;
        append->entries[0] = (struct raft_entry){.index = r->last_index + 1, .term = r->term};
        rig_deliver(r, append);
        rig_run(r, 3 * ELECTION);
        assert_int_equal(unfit(r), commits ? UNFIT_DISK : FIT);
    }
}

/* --- the leader --- */

static void a_silent_leader_leads_to_an_outage_step_by_step(void **state)
{
    struct rig *r = rig_follower(state, 3);
    assert_int_equal(rig_metric(r, "pintle_leader_priority"), 1);
    assert_int_equal(rig_metric(r, "pintle_member_unfit{cause=none}"), -1);
    assert_int_equal(rig_metric(r, "pintle_member_unfit{cause=removed}"), 0);
    r->leader->silent = true;
    assert_after(r, ELECTION / 2, member_is_stranded(r->m));
    assert_after(r, ELECTION / 2, r->peers[2].n_checks == 1);
    assert_after(r, ELECTION / 2, r->peers[2].n_checks == 2);
    assert_after(r, 3 * ELECTION / 2, unfit(r) == UNFIT_NO_LEADER);
    assert_int_equal(member_status(r->m).outage, OUTAGE_SHORT);
    assert_int_equal(rig_metric(r, "pintle_member_unfit{cause=no-leader}"), 1);
    assert_after(r, 2 * REQUEST_TIMEOUT - TICK, member_outage(r->m) == OUTAGE_LONG);
    assert_logged(r, "this member is unfit,local-member-id:a1,cause:it has no contact with a "
                     "leader,next-step:check that a majority");
    fixture_advance(&r->f, 3 * TICK - 1);
    assert_true(member_is_stranded(r->m));
    fixture_advance(&r->f, 1);
    assert_false(member_is_stranded(r->m));

    rig_settle(r);
    rig_follow(r, 2);
    assert_int_equal(unfit(r), FIT);
    assert_int_equal(member_outage(r->m), OUTAGE_NONE);
    assert_int_equal(rig_metric(r, "pintle_member_unfit{cause=no-leader}"), 0);
    assert_logged(r, "this member is fit again");
    assert_int_equal(rig_logged(r, "this member is unfit"), 1);
}

static void a_new_member_waits_three_timeouts_for_its_first_leader(void **state)
{
    struct rig *r = rig_create(state, 3);
    rig_open(r);
    assert_int_equal(member_status(r->m).no_leader_since_ms, rig_now(r));
    assert_after(r, 3 * ELECTION, unfit(r) == UNFIT_NO_LEADER);
}

static void the_reports_of_a_leader_make_a_follower_unfit(void **state)
{
    enum { NEXT = 7 }; /* the first entry that the member lacks */
    static const struct {
        struct raft_report report;
        unsigned after_ms;
        enum unfit cause;
        enum outage outage;
    } rows[] = {
        {{.flags = REPORT_UNPROVEN}, 3 * ELECTION, UNFIT_NO_LEADER, OUTAGE_SHORT},
        {{.flags = REPORT_STALLED}, TICK, UNFIT_STALLED, OUTAGE_NONE},
        {{.flags = REPORT_LOST}, TICK + ELECTION, UNFIT_LINK, OUTAGE_SHORT},
        {{.flags = REPORT_LOST, .sync_ms = LEAD_NEVER},
         TICK + REQUEST_TIMEOUT,
         UNFIT_LINK,
         OUTAGE_SHORT},
        {{.applied = NEXT}, TICK + 2 * ELECTION, UNFIT_BEHIND, OUTAGE_SHORT},
        {{.applied = NEXT, .sync_ms = LEAD_NEVER},
         TICK + REQUEST_TIMEOUT,
         UNFIT_BEHIND,
         OUTAGE_SHORT},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_follower(state, 3);
        r->leader->report = rows[i].report;
        r->leader->report.flags |= REPORT_PRESENT;
        assert_after(r, rows[i].after_ms, unfit(r) == rows[i].cause);
        assert_int_equal(member_outage(r->m), rows[i].outage);
        assert_int_equal(r->m->health.reluctant, rows[i].cause == UNFIT_LINK);
        assert_int_equal(member_is_stranded(r->m),
                         rows[i].cause == UNFIT_LINK || rows[i].cause == UNFIT_NO_LEADER);
        rig_run(r, TICK);
        assert_int_equal(answer(r).flags,
                         REPORT_PRESENT | (rows[i].cause == UNFIT_BEHIND ? REPORT_LAGGING : 0));

        rig_link(r, 1, LINK_NEWS_GONE); /* only the next leader can clear it */
        assert_int_equal(unfit(r), rows[i].cause);
        rig_follow(r, 2);
        assert_int_equal(unfit(r), FIT);
    }
}

static void an_applied_entry_ends_an_outage_without_a_tick(void **state)
{
    struct rig *r = rig_follower(state, 3);
    r->leader->report.flags |= REPORT_UNPROVEN;
    assert_after(r, 3 * ELECTION, unfit(r) == UNFIT_NO_LEADER);
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
    assert_int_equal(unfit(r), FIT);
}

static void a_member_that_is_behind_serves_while_it_applies(void **state)
{
    struct rig *r = rig_follower(state, 3);
    r->leader->report.applied = r->last_index + 2;
    assert_after(r, TICK + 2 * ELECTION, member_outage(r->m) == OUTAGE_SHORT);
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
    assert_after(r, TICK, member_outage(r->m) == OUTAGE_NONE);
    assert_after(r, ELECTION, member_outage(r->m) == OUTAGE_SHORT);
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
    assert_after(r, TICK, unfit(r) == FIT);
    assert_int_equal(health_starved_ms(r->m), 0);
}

static void a_deposed_leader_reports_nothing(void **state)
{
    struct rig *r = rig_follower(state, 3);
    rig_follow(r, 1);
    struct raft_message *old = rig_message(r, 1, RAFT_MSG_HEARTBEAT, 0);
    old->term--;
    old->report.flags = REPORT_PRESENT | REPORT_RESIGNS;
    rig_deliver(r, old);
    assert_int_equal(member_status(r->m).leader, MEMBER_ID(1));
}

static void a_follower_learns_who_promotes_and_states_its_priority(void **state)
{
    static const uint8_t offers[] = {[PROMOTERS_NOT_LEADER] = 0,
                                     [PROMOTERS_LEADER] = OFFER_PRESENT,
                                     [PROMOTERS_ALL] = OFFER_PRESENT | OFFER_EVERYONE};
    struct rig *r = rig_follower(state, 3);
    r->m->cfg.preference = 6;
    for (size_t i = 0; i < ARRAY_LEN(offers); i++) {
        r->leader->report.offers = offers[i];
        rig_run(r, TICK);
        rig_put(r, 1);
        assert_int_equal(member_status(r->m).promoters, i);
    }
    assert_int_equal(answer(r).priority, 7);
    assert_int_equal(answer(r).offers, OFFER_PRESENT);
    assert_int_equal(r->leader->last[RAFT_MSG_PROP]->report.offers, 0);
    rig_follow(r, 2);
    assert_int_equal(member_status(r->m).promoters, PROMOTERS_NOT_LEADER);
}

/* --- links --- */

static void a_stuck_proposal_reveals_a_narrow_link(void **state)
{
    for (int needed = 0; needed <= 1; needed++) {
        struct rig *r = rig_follower(state, 3);
        r->leader->stuck = true;
        r->leader->check = LINK_NEWS_CHECK_NARROW;
        r->leader->report.sync_ms = needed ? LEAD_NEVER : 0;
        rig_put(r, 1);
        assert_after(r, ELECTION / 2, r->leader->n_checks == 1);
        assert_int_equal(health_starved_ms(r->m), ELECTION / 2);
        assert_after(r, ELECTION / 2 + (needed ? REQUEST_TIMEOUT : TICK), unfit(r) == UNFIT_LINK);
        rig_run(r, needed ? ELECTION : ELECTION - TICK);
        assert_int_equal(answer(r).flags, REPORT_PRESENT | REPORT_NARROW);
        assert_true(member_is_stranded(r->m));
        assert_false(r->m->health.hemmed_in);
        r->leader->check = LINK_NEWS_CHECK_WHOLE;
        assert_after(r, ELECTION / 2 + TICK, unfit(r) == FIT);
    }
}

static void a_slow_disk_explains_a_wait_and_a_hung_one_does_not(void **state)
{
    static const struct {
        unsigned sync_ms, starved_ms;
    } rows[] = {{100, 1900}, {1999, 1}, {2000, 0}, {2999, 0}, {3000, 5000}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_follower(state, 3);
        r->leader->stuck = true;
        rig_put(r, 1);
        rig_run(r, 2 * ELECTION);
        sync_slowly(r, rows[i].sync_ms);
        assert_int_equal(health_starved_ms(r->m), rows[i].starved_ms);
    }
}

static void a_wait_counts_from_the_election_or_as_the_leader_says(void **state)
{
    struct rig *r = rig_follower(state, 3);
    r->peers[1].stuck = r->peers[2].stuck = true;
    rig_put(r, 1);
    rig_run(r, ELECTION);
    rig_follow(r, 2);
    rig_run(r, TICK);
    assert_int_equal(health_starved_ms(r->m), TICK);
    r->leader->report.flags |= REPORT_LOST;
    rig_run(r, 3 * TICK);
    assert_int_equal(health_starved_ms(r->m), ELECTION + 2 * TICK);
    r->leader->report.flags = REPORT_PRESENT;
    rig_run(r, TICK);
    assert_int_equal(health_starved_ms(r->m), 5 * TICK);
}

static void a_follower_surveys_its_links_only_with_cause(void **state)
{
    static const struct {
        const char *claim;
        struct raft_report told;
        enum link_news third;
        unsigned n_checks[2];
        uint64_t reach;
    } rows[] = {
        {"all is well", {0}, LINK_NEWS_CHECK_WHOLE, {0, 0}, 0},
        {"the leader asks all", {.flags = REPORT_SURVEY}, LINK_NEWS_CHECK_WHOLE, {1, 1}, 7},
        {"the leader asks its heir", {.offers = OFFER_ASKED}, LINK_NEWS_CHECK_NARROW, {1, 1}, 3},
        {"a missing voter is dead", {.voters = 4}, LINK_NEWS_CHECK_SILENT, {0, 1}, 0},
        {"it needs no help", {.voters = 4}, LINK_NEWS_CHECK_WHOLE, {0, 1}, 0},
        {"it is stranded", {.voters = 4}, LINK_NEWS_CHECK_STRANDED, {1, 1}, 7},
        {"an heir omits it",
         {.voters = 4, .offers = OFFER_ASKED},
         LINK_NEWS_CHECK_WHOLE,
         {1, 1},
         3},
        {"a survey counts it",
         {.voters = 4, .flags = REPORT_SURVEY},
         LINK_NEWS_CHECK_WHOLE,
         {1, 1},
         7},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_follower(state, 3);
        r->leader->report = rows[i].told;
        r->leader->report.flags |= REPORT_PRESENT;
        r->peers[2].check = rows[i].third;
        rig_run(r, 4 * TICK);
        if (answer(r).voters != rows[i].reach || r->peers[1].n_checks != rows[i].n_checks[0] ||
            r->peers[2].n_checks != rows[i].n_checks[1]) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void a_link_has_one_check_at_a_time_whose_result_ages(void **state)
{
    struct rig *r = rig_follower(state, 3);
    struct peer_health *p = health_peer(r->m, MEMBER_ID(2));
    r->peers[2].holds_checks = true;
    for (int i = 0; i < 2; i++) {
        health_check_link(r->m, p);
        rig_run(r, ELECTION);
    }
    rig_link(r, 4, LINK_NEWS_CHECK_WHOLE); /* no member */
    rig_link(r, 2, LINK_NEWS_CHECK_WHOLE);
    assert_after(r, 2 * ELECTION + 1, !health_link_is_whole(r->m, p));

    r->transport.check_link = NULL;
    health_check_link(r->m, p);
    assert_true(health_link_is_whole(r->m, p));
    r->peers[2].linked_since_ms = 0;
    assert_after(r, ELECTION / 2, (health_check_link(r->m, p), !health_link_is_whole(r->m, p)));
    assert_int_equal(r->peers[2].n_checks, 1);
}

static void a_majority_of_ended_processes_or_narrow_links_is_noticed(void **state)
{
    for (size_t n = 2; n <= 5; n++) {
        struct rig *r = rig_follower(state, n);
        r->leader->silent = true;
        rig_run(r, ELECTION);
        for (size_t lost = 1; lost < n; lost++) {
            r->peers[lost].check = LINK_NEWS_CHECK_NARROW;
            rig_link(r, lost, LINK_NEWS_CHECK_NARROW);
            rig_link(r, lost, LINK_NEWS_GONE);
            rig_link(r, lost, LINK_NEWS_UNREACHABLE);
            rig_run(r, TICK);
            assert_int_equal(member_status(r->m).quorum_is_gone, 2 * lost >= n);
            assert_int_equal(r->m->health.hemmed_in, 2 * lost >= n);
        }
        for (size_t i = 1; i < n; i++) {
            rig_link(r, i, LINK_NEWS_ACTIVE);
        }
        assert_after(r, TICK, !member_status(r->m).quorum_is_gone);
    }
}

/* --- campaigns --- */

static void a_member_with_a_hung_log_neither_campaigns_nor_is_stranded(void **state)
{
    struct rig *r = rig_follower(state, 3);
    hang_log(r);
    rig_run(r, ELECTION);
    r->leader->silent = true;
    rig_link(r, 1, LINK_NEWS_GONE);
    rig_run(r, 10 * ELECTION);
    assert_int_equal(r->peers[2].n_got[RAFT_MSG_PRE_VOTE], 0);
    assert_false(member_is_stranded(r->m));
}

static void elections_that_take_their_time_in_vain_delay_the_next(void **state)
{
    static const struct {
        unsigned lasts_ms, n_timed_out;
    } rows[] = {{ELECTION - TICK, 0}, {ELECTION, 0}, {ELECTION, 1}, {TICK, 2}};
    struct rig *r = rig_create(state, 3);
    rig_open(r);
    for (int round = 0; round < 2; round++) {
        rig_follow(r, 1);
        r->leader->silent = true;
        raft_forget_leader(r->m->raft);
        rig_settle(r);
        for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
            struct raft_message *request = rig_message(r, 2, RAFT_MSG_VOTE, 0);
            request->log_term = request->term++;
            request->index = 99;
            rig_deliver(r, request);
            rig_run(r, rows[i].lasts_ms);
            assert_int_equal(r->m->health.n_timed_out, rows[i].n_timed_out);
        }
        rig_forget(r);
        rig_run(r, 4 * ELECTION - 2 * TICK);
        assert_int_equal(r->peers[2].n_got[RAFT_MSG_PRE_VOTE], 0);
        rig_run(r, ELECTION);
        assert_int_equal(r->peers[2].n_got[RAFT_MSG_PRE_VOTE], 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_sync_counts_for_three_timeouts_and_its_peak_fades),
        RIG_TEST(a_pause_of_the_process_is_not_blamed_on_the_disk),
        RIG_TEST(a_hung_log_is_late_then_reported_then_unfit),
        RIG_TEST(a_commit_of_the_store_counts_for_a_tenth_of_its_time),
        RIG_TEST(a_hung_log_is_an_outage_at_three_quarters_of_the_window),
        RIG_TEST(etcd_shows_by_its_commits_that_it_can_spare_a_disk),
        RIG_TEST(a_silent_leader_leads_to_an_outage_step_by_step),
        RIG_TEST(a_new_member_waits_three_timeouts_for_its_first_leader),
        RIG_TEST(the_reports_of_a_leader_make_a_follower_unfit),
        RIG_TEST(an_applied_entry_ends_an_outage_without_a_tick),
        RIG_TEST(a_member_that_is_behind_serves_while_it_applies),
        RIG_TEST(a_deposed_leader_reports_nothing),
        RIG_TEST(a_follower_learns_who_promotes_and_states_its_priority),
        RIG_TEST(a_stuck_proposal_reveals_a_narrow_link),
        RIG_TEST(a_slow_disk_explains_a_wait_and_a_hung_one_does_not),
        RIG_TEST(a_wait_counts_from_the_election_or_as_the_leader_says),
        RIG_TEST(a_follower_surveys_its_links_only_with_cause),
        RIG_TEST(a_link_has_one_check_at_a_time_whose_result_ages),
        RIG_TEST(a_majority_of_ended_processes_or_narrow_links_is_noticed),
        RIG_TEST(a_member_with_a_hung_log_neither_campaigns_nor_is_stranded),
        RIG_TEST(elections_that_take_their_time_in_vain_delay_the_next),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
