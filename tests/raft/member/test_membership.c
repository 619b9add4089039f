/* test_membership.c - adding, promoting and removing members of a running cluster. */
#include "tests/raft/member/rig.h"

#include <stdlib.h>

#include "tests/raft/member/group.h"

static void assert_context(struct rig *r, uint64_t index, enum raft_conf_change_type type,
                           const char *json)
{
    struct raft_conf_change change;
    const struct raft_entry *entry = raft_entry_at(r->m->raft, index);
    assert_int_equal(raft_conf_change_decode(entry->type, buf_slice(entry->data), &change), OK);
    assert_int_equal(change.changes[0].type, type);
    assert_true(slice_eq(change.context, slice_str(json)));
}

static void entries_describe_members_as_etcd_does(void **state)
{
    static const struct {
        enum member_change_kind kind;
        enum raft_conf_change_type type;
        const char *json;
    } rows[] = {
        {MEMBER_ADD_LEARNER, RAFT_CONF_ADD_LEARNER,
         "{\"id\":195,\"peerURLs\":[\"http://c:1\"],\"isLearner\":true,\"isPromote\":false}"},
        {MEMBER_UPDATE, RAFT_CONF_UPDATE_NODE, "{\"id\":195,\"peerURLs\":[\"http://c:1\"]}"},
        {MEMBER_PROMOTE, RAFT_CONF_ADD_NODE, "{\"id\":195,\"peerURLs\":null,\"isPromote\":true}"},
        {MEMBER_REMOVE, RAFT_CONF_REMOVE_NODE, ""},
        {MEMBER_ADD, RAFT_CONF_ADD_NODE,
         "{\"id\":195,\"peerURLs\":[\"http://c:1\"],\"isPromote\":false}"},
    };
    struct rig *r = rig_leader(state, 2);
    assert_context(r, 2, RAFT_CONF_ADD_NODE,
                   "{\"id\":178,\"peerURLs\":[\"http://127.0.0.1:2381\"],\"name\":\"b\"}");
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        rig_change(r, rows[i].kind, 2);
        assert_context(r, rig_raft(r).last_index, rows[i].type, rows[i].json);
        assert_int_equal(r->synced.commit, rig_raft(r).last_index);
    }
}

static void a_joining_member_links_to_the_peers_in_its_flags(void **state)
{
    struct rig *r = rig_create(state, 5);
    r->joining = true;
    rig_open(r);
    size_t n = 0;
    struct member_info *peers = member_peers(r->m, &n);
    assert_int_equal(n, 5);
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(peers[i].id, MEMBER_ID(i));
        assert_string_equal(peers[i].peer_urls[0], r->m->cfg.initial[i].peer_urls[0]);
        assert_null(peers[i].peer_urls[1]);
        assert_null(peers[i].client_urls[0]);
    }
    free(peers);
    assert_false(member_status(r->m).quorum_is_gone);
    rig_follow(r, 1);
    rig_run(r, 11 * ELECTION);
    assert_int_equal(r->leader->n_got[RAFT_MSG_PROP], 0);

    assert_answer(rig_change(r, MEMBER_ADD, 1), OK);
    assert_answer(rig_change(r, MEMBER_ADD_LEARNER, 0), OK);
    assert_true(member_status(r->m).is_learner);
    free(member_peers(r->m, &n));
    assert_int_equal(n, 2);
    rig_link(r, 1, LINK_NEWS_GONE); /* a learner starts no election */
    assert_int_equal(member_status(r->m).leader, MEMBER_ID(1));
}

static void strict_checks_count_members_that_have_started_and_links_that_have_lasted(void **state)
{
    struct rig *r = rig_leader(state, 3);
    r->m->cfg.strict_reconfig = true;
    r->peers[0].linked_since_ms = 0;
    r->peers[2].linked_since_ms = rig_now(r);
    rig_run(r, MEMBER_ACTIVE_MS - 1);
    assert_answer(rig_change(r, MEMBER_ADD, 3), ERR_UNHEALTHY);
    assert_logged(r, "rejecting member add request; local member has not been connected to "
                     "majority peers, reconfigure breaks active "
                     "quorum,local-member-id:a1,requested-member-id:d4,next-step:start or remove "
                     "the members that are down");
    assert_answer(rig_change(r, MEMBER_REMOVE, 2), ERR_UNHEALTHY);
    assert_logged(r, "remove request; local member has not been connected to all peers");
    rig_run(r, 1);
    assert_answer(rig_change(r, MEMBER_ADD, 3), OK);

    r->peers[3].linked_since_ms = r->peers[2].linked_since_ms = 0;
    assert_answer(rig_change(r, MEMBER_REMOVE, 2), OK);
    assert_answer(rig_change(r, MEMBER_REMOVE, 1), ERR_NOT_ENOUGH_STARTED);
    assert_logged(r, "remove request; not enough healthy "
                     "members,local-member-id:a1,requested-member-id:b2,next-step:start or remove");
    static const struct member_change nobody = {.kind = MEMBER_UPDATE};
    assert_answer(rig_ask(r, (struct member_op){.kind = MEMBER_CHANGE, .change = &nobody}),
                  ERR_MEMBER_NOT_FOUND);
    assert_int_equal(rig_logged(r, "rejecting"), 3);
}

static void a_learner_is_no_voter_in_the_checks(void **state)
{
    struct rig *r = rig_leader(state, 1);
    r->m->cfg.strict_reconfig = true;
    r->peers[1].stuck = true;
    assert_answer(rig_change(r, MEMBER_ADD_LEARNER, 1), OK);
    assert_answer(rig_change(r, MEMBER_PROMOTE, 1), ERR_LEARNER_NOT_READY);
    assert_answer(rig_change(r, MEMBER_ADD, 2), OK);
    r->peers[2].linked_since_ms = 0;
    assert_answer(rig_change(r, MEMBER_REMOVE, 1), OK);
}

static void the_number_of_learners_is_limited_by_the_flag(void **state)
{
    struct rig *r = rig_create(state, 1);
    r->max_learners = 2;
    rig_open(r);
    for (size_t i = 1; i <= 3; i++) {
        assert_answer(rig_change(r, MEMBER_ADD_LEARNER, i), i <= 2 ? OK : ERR_TOO_MANY_LEARNERS);
    }
}

/* --- promotion --- */

static bool is_promoted(struct rig *r)
{
    return raft_conf(r->m->raft)->voters.n == 3;
}

/* Peer 2 is a marked learner that reaches both voters. */
static struct rig *with_learner(void **state)
{
    static const char *const urls[] = {"http://c:1", NULL};
    static const struct member_change add = {MEMBER_ADD_LEARNER, MEMBER_ID(2), urls, true};
    struct rig *r = rig_leader(state, 2);
    r->peers[2].report.voters = 0x3;
    assert_answer(rig_ask(r, (struct member_op){.kind = MEMBER_CHANGE, .change = &add}), OK);
    rig_run(r, ELECTION);
    assert_logged(r, "learner-member-id:c3,cause:it does not answer");
    assert_logged(r, "learner-member-id:c3,cause:it is catching up");
    assert_int_equal(r->peers[2].n_checks, 0);
    rig_forget(r);
    return r;
}

static void a_marked_learner_is_promoted_once_it_has_been_steady(void **state)
{
    for (unsigned relinks = 0; relinks <= 1; relinks++) {
        struct rig *r = with_learner(state);
        rig_publish(r, 2);
        rig_run(r, ELECTION);
        assert_true(r->peers[2].last[RAFT_MSG_HEARTBEAT]->report.offers & OFFER_ASKED);
        r->peers[2].linked_since_ms = relinks ? rig_now(r) : 1;
        assert_after(r, relinks ? 2 * ELECTION : ELECTION + TICK, is_promoted(r));
        assert_logged(r, "a learner waits for its promotion");
        assert_logged(r, "promoting a learner that has caught up");
    }
}

static void a_marked_learner_waits_while_anything_is_wrong(void **state)
{
    static const struct {
        struct raft_report report;
        uint64_t troubles;
        bool unlinked, narrow;
        enum promotion_state state;
    } rows[] = {
        {.state = PROMOTION_READY},
        {.troubles = DISK_SHORT, .state = PROMOTION_DISK},
        {{.flags = REPORT_LAGGING}, .state = PROMOTION_BEHIND},
        {{.flags = REPORT_NARROW}, .state = PROMOTION_BEHIND},
        {{.offers = OFFER_PRESENT, .voters = 0x1}, .state = PROMOTION_LINKS},
        {.unlinked = true, .state = PROMOTION_LINKS},
        {.narrow = true, .state = PROMOTION_LINKS},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = with_learner(state);
        r->peers[2].report = rows[i].report;
        r->peers[2].troubles = rows[i].troubles;
        r->peers[2].linked_since_ms = !rows[i].unlinked;
        r->peers[2].check = rows[i].narrow ? LINK_NEWS_CHECK_NARROW : LINK_NEWS_CHECK_WHOLE;
        rig_publish(r, 2);
        rig_run(r, 3 * ELECTION);
        assert_int_equal(is_promoted(r), rows[i].state == PROMOTION_READY);
        rig_follow(r, 1);
        rig_forget(r);
        rig_elect(r); /* each term says the cause again */
        rig_run(r, ELECTION);
        assert_int_equal(rig_logged(r, promotion_text(rows[i].state)), !is_promoted(r));
    }
}

static void a_promotion_that_fails_is_repeated_after_a_request_timeout(void **state)
{
    struct rig *r = with_learner(state);
    rig_publish(r, 2);
    r->peers[1].stuck = true;
    assert_after(r, 2 * ELECTION + TICK, rig_logged(r, "promoting a learner") == 1);
    assert_after(r, 2 * REQUEST_TIMEOUT, rig_logged(r, "promoting a learner") == 2);
}

static void only_a_marked_learner_is_added_while_a_voter_is_down(void **state)
{
    static const char *const urls[] = {"http://d:1", NULL};
    static const struct member_change add = {MEMBER_ADD_LEARNER, MEMBER_ID(3), urls, true};
    struct rig *r = rig_leader(state, 3);
    r->m->cfg.strict_reconfig = true;
    r->peers[2].silent = true;
    r->peers[2].linked_since_ms = 0;
    assert_answer(rig_change(r, MEMBER_ADD, 3), ERR_UNHEALTHY);
    assert_answer(rig_change(r, MEMBER_ADD_LEARNER, 3), ERR_UNHEALTHY);
    assert_answer(rig_ask(r, (struct member_op){.kind = MEMBER_CHANGE, .change = &add}), OK);

    /* It has caught up and then died. Its vote would cost the quorum. */
    rig_publish(r, 3);
    r->peers[3].silent = true;
    rig_run(r, 10 * ELECTION);
    assert_int_equal(raft_conf(r->m->raft)->voters.n, 3);
    assert_answer(rig_put(r, 1), OK);

    r->peers[3].silent = false;
    r->peers[3].report.voters = 0x3;
    rig_run(r, 10 * ELECTION);
    assert_int_equal(raft_conf(r->m->raft)->voters.n, 4);
    assert_answer(rig_put(r, 1), OK);
    assert_answer(rig_change(r, MEMBER_REMOVE, 2), OK);
}

/* --- removal --- */

static void a_removed_member_ends_when_a_majority_knows_or_after_its_wait(void **state)
{
    for (int known = 0; known <= 1; known++) {
        struct rig *r = rig_follower(state, 4);
        assert_answer(rig_change(r, MEMBER_REMOVE, 0), OK);
        assert_int_equal(member_status(r->m).unfit, UNFIT_REMOVED);
        rig_link(r, 1, LINK_NEWS_REMOVED);
        assert_logged(r, "another member says that this one was removed,from:b2}");
        rig_run(r, TICK);
        rig_change(r, MEMBER_UPDATE, 1);
        rig_link(r, known ? 3 : 1, LINK_NEWS_REMOVED);
        assert_after(r, known ? 0 : MEMBER_REMOVAL_WAIT_MS - TICK, r->f.n_removed > 0);
        rig_run(r, TICK);
        assert_int_equal(r->f.n_removed, 1);
        assert_int_equal(rig_logged(r, "those who stay may not know it yet"), !known);
    }
}

/* The links refuse a member as soon as the engine has applied its removal. */
static void a_removal_is_applied_when_its_commit_is_durable(void **state)
{
    struct rig *r = rig_follower(state, 2);
    r->log_hangs = true;
    rig_append(r, RAFT_ENTRY_CONF_CHANGE,
               change_entry(RAFT_CONF_REMOVE_NODE, MEMBER_ID(1), 1, (struct slice){0}));
    uint64_t index = r->last_index;
    rig_run(r, TICK);
    assert_int_equal(rig_raft(r).hard_state.commit, index);
    assert_false(engine_member_removed(r->m->engine, MEMBER_ID(1)));
    r->log_hangs = false;
    rig_settle(r);
    assert_true(engine_member_removed(r->m->engine, MEMBER_ID(1)));
    assert_true(r->synced.commit >= index);
}

static void the_last_voter_gets_the_vote_of_a_removed_member_with_a_longer_log(void **state)
{
    struct rig *r = rig_follower(state, 2);
    struct ask *removal = rig_change(r, MEMBER_REMOVE, 0);
    const uint64_t index = engine_applied_index(r->m->engine);
    struct raft_message *append = rig_message(r, 1, RAFT_MSG_APP, 1);
    append->index = append->commit = index;
    append->log_term = r->term;
    append->entries[0] = (struct raft_entry){.index = index + 1, .term = r->term};
    rig_deliver(r, append);
    r->leader->silent = true;
    rig_run(r, 2 * MEMBER_REMOVAL_WAIT_MS);
    assert_answer(removal, ERR_TIMEOUT);
    assert_int_equal(rig_raft(r).last_index, index + 1);
    r->peers[1].silent = false;
    r->leader = NULL;
    for (uint64_t last = index - 1; last <= index; last++) {
        struct raft_message *request = rig_message(r, 1, RAFT_MSG_VOTE, 0);
        request->term++;
        request->index = last;
        request->log_term = r->term;
        rig_deliver(r, request);
        assert_int_equal(rig_raft(r).hard_state.vote, last == index ? MEMBER_ID(1) : RAFT_NONE);
    }
}

static void a_removed_leader_keeps_requests_for_its_successor_and_expires_nothing(void **state)
{
    struct rig *r = rig_leader(state, 3);
    rig_propose(r, (struct proposal){PROPOSE_GRANT, .number = 1, .ttl = 2});
    assert_answer(rig_change(r, MEMBER_REMOVE, 0), OK);
    struct ask *a = rig_put(r, 1);
    rig_run(r, 3000);
    assert_int_equal(health_successor(r->m), MEMBER_ID(1));
    rig_follow(r, 1);
    assert_answer(a, OK);
    assert_int_equal(rig_metric(r, "etcd_debugging_server_lease_expired_total"), 0);
}

/* --- one change after another --- */

enum { LEADER = 0, FOLLOWER = 1, SOON_MS = 150 };

static void start_change(struct group *g, size_t i, struct ask *a, const struct member_change *c)
{
    *a = (struct ask){.op = {.kind = MEMBER_CHANGE, .change = c}};
    assert_int_equal(ask_submit(&g->nodes[i].f, a), OK);
}

static void end_change(struct ask *a, enum err e)
{
    assert_answer(a, e);
    ask_release(a);
}

/* A follower has answered the removal of the last of five members. The leader cannot apply it yet,
 * because its log hangs. */
static struct group *with_slow_leader(void)
{
    static const struct member_change removal = {.kind = MEMBER_REMOVE, .id = MEMBER_ID(4)};
    struct group *g = group_create(5);
    struct ask a;
    group_kill(g, 4);
    g->nodes[LEADER].log_hangs = true;
    start_change(g, FOLLOWER, &a, &removal);
    group_run(g, SOON_MS);
    end_change(&a, OK);
    assert_false(engine_member_removed(member_engine(group_member(g, LEADER)), removal.id));
    return g;
}

static void a_change_waits_until_the_leader_has_applied_the_answered_one(void **state)
{
    (void)state;
    static const struct {
        size_t asked, target;
        enum err answer;
    } rows[] = {
        {FOLLOWER, 4, ERR_MEMBER_NOT_FOUND},
        {FOLLOWER, 3, OK},
        {LEADER, 4, ERR_MEMBER_NOT_FOUND},
        {LEADER, 3, OK},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct member_change next = {.kind = MEMBER_REMOVE, .id = MEMBER_ID(rows[i].target)};
        struct group *g = with_slow_leader();
        struct ask a;
        start_change(g, rows[i].asked, &a, &next);
        group_run(g, SOON_MS);
        assert_false(ask_answered(&a));
        g->nodes[LEADER].log_hangs = false;
        group_run(g, SOON_MS);
        end_change(&a, rows[i].answer);
        group_destroy(g);
    }
}

/* Each was checked without the other, so together they might cost the quorum. */
static void only_one_of_two_waiting_changes_is_made(void **state)
{
    (void)state;
    static const struct member_change changes[] = {{.kind = MEMBER_REMOVE, .id = MEMBER_ID(2)},
                                                   {.kind = MEMBER_REMOVE, .id = MEMBER_ID(3)}};
    struct group *g = with_slow_leader();
    struct ask asks[ARRAY_LEN(changes)];
    for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
        start_change(g, FOLLOWER, &asks[i], &changes[i]);
        group_run(g, 2);
    }
    g->nodes[LEADER].log_hangs = false;
    group_run(g, REQUEST_TIMEOUT + SOON_MS);
    end_change(&asks[0], OK);
    end_change(&asks[1], ERR_TIMEOUT);
    assert_int_equal(raft_conf(group_member(g, LEADER)->raft)->voters.n, 3);
    group_destroy(g);
}

static void a_change_that_waits_for_an_earlier_one_times_out(void **state)
{
    struct rig *r = rig_follower(state, 3);
    r->log_hangs = true;
    rig_append(r, RAFT_ENTRY_CONF_CHANGE,
               change_entry(RAFT_CONF_REMOVE_NODE, MEMBER_ID(2), 1, (struct slice){0}));
    rig_forget(r);
    struct ask *a = rig_change(r, MEMBER_ADD, 3);
    rig_run(r, REQUEST_TIMEOUT + TICK);
    assert_answer(a, ERR_TIMEOUT);
    r->log_hangs = false;
    rig_run(r, TICK);
    assert_int_equal(r->leader->n_got[RAFT_MSG_PROP], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(entries_describe_members_as_etcd_does),
        RIG_TEST(a_joining_member_links_to_the_peers_in_its_flags),
        RIG_TEST(strict_checks_count_members_that_have_started_and_links_that_have_lasted),
        RIG_TEST(a_learner_is_no_voter_in_the_checks),
        RIG_TEST(the_number_of_learners_is_limited_by_the_flag),
        RIG_TEST(a_marked_learner_is_promoted_once_it_has_been_steady),
        RIG_TEST(a_marked_learner_waits_while_anything_is_wrong),
        RIG_TEST(a_promotion_that_fails_is_repeated_after_a_request_timeout),
        RIG_TEST(only_a_marked_learner_is_added_while_a_voter_is_down),
        RIG_TEST(a_removed_member_ends_when_a_majority_knows_or_after_its_wait),
        RIG_TEST(a_removal_is_applied_when_its_commit_is_durable),
        RIG_TEST(the_last_voter_gets_the_vote_of_a_removed_member_with_a_longer_log),
        RIG_TEST(a_removed_leader_keeps_requests_for_its_successor_and_expires_nothing),
        cmocka_unit_test(a_change_waits_until_the_leader_has_applied_the_answered_one),
        cmocka_unit_test(only_one_of_two_waiting_changes_is_made),
        RIG_TEST(a_change_that_waits_for_an_earlier_one_times_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
