/* test_failover.c - the quick election, on a simulated clock. */
#include "raft/member/internal.h"
#include "tests/raft/member/group.h"

enum { QUICK_MS = 80 };

static uint64_t term_of(struct group *g, size_t i)
{
    struct raft_status status;
    raft_status(group_member(g, i)->raft, &status);
    return status.hard_state.term;
}

static void end_with_a_leader(struct group *g, uint64_t term)
{
    g->fate = NULL;
    group_run(g, QUICK_MS);
    assert_int_equal(group_leaders(g), 1);
    assert_int_equal(term_of(g, 1), term);
    group_destroy(g);
}

static enum fate hold_pre_votes(const struct raft_message *m)
{
    return m->type == RAFT_MSG_PRE_VOTE ? HOLD : DELIVER;
}

static enum fate hold_votes(const struct raft_message *m)
{
    return m->type == RAFT_MSG_VOTE_RESP ? HOLD : DELIVER;
}

static void pre_candidates_that_meet_need_one_term(void **state)
{
    (void)state;
    for (size_t n = 3; n <= 5; n += 2) {
        struct group *g = group_create(n);
        uint64_t term = term_of(g, 1);
        g->fate = hold_pre_votes;
        group_kill(g, 0);
        group_run(g, 45); /* everyone has asked */
        end_with_a_leader(g, term + 1);
    }
}

static void a_voter_does_not_depose_its_candidate(void **state)
{
    (void)state;
    for (size_t n = 3; n <= 5; n += 2) {
        struct group *g = group_create(n);
        uint64_t term = term_of(g, 1);
        g->fate = hold_votes;
        group_kill(g, 0);
        group_run(g, 150);
        end_with_a_leader(g, term + 1);
    }
}

/* Members 1 and 2 stand. Of five, member 3 hears only the first, and member 4 only the second. */
static enum fate split_voters(const struct raft_message *m)
{
    bool far = m->to >= MEMBER_ID(3) && m->to - m->from != MEMBER_ID(2) - MEMBER_ID(0);
    return m->type == RAFT_MSG_VOTE && far ? HOLD : DELIVER;
}

/* A handover's order skips the pre-vote, which would prevent the split. */
static void stand(struct group *g, size_t i)
{
    struct raft_message *order = raft_message_create(RAFT_MSG_TIMEOUT_NOW, 0);
    order->from = MEMBER_ID(0);
    order->to = MEMBER_ID(i);
    order->term = term_of(g, i);
    member_receive(group_member(g, i), order);
}

static void a_split_vote_is_repeated_soon(void **state)
{
    (void)state;
    for (size_t n = 3; n <= 5; n += 2) {
        struct group *g = group_create(n);
        uint64_t term = term_of(g, 1);
        g->fate = split_voters;
        group_kill(g, 0);
        stand(g, 1);
        stand(g, 2);
        group_run(g, 10);
        assert_int_equal(group_leaders(g), 0);
        end_with_a_leader(g, term + 2);
    }
}

static enum fate only_last_gets_entries(const struct raft_message *m)
{
    return m->type == RAFT_MSG_APP && m->to != MEMBER_ID(2) ? DROP : DELIVER;
}

static void a_longer_log_wins_over_a_lower_id(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    uint64_t term = term_of(g, 1);
    struct ask put;
    g->fate = only_last_gets_entries;
    const struct proposal proposal = {.kind = PROPOSE_PUT, .key = "k"};
    assert_int_equal(propose_start(&g->nodes[0].f, &put, &proposal), OK);
    group_run(g, 5);
    group_kill(g, 0);
    end_with_a_leader(g, term + 1);
    ask_release(&put);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pre_candidates_that_meet_need_one_term),
        cmocka_unit_test(a_voter_does_not_depose_its_candidate),
        cmocka_unit_test(a_split_vote_is_repeated_soon),
        cmocka_unit_test(a_longer_log_wins_over_a_lower_id),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
