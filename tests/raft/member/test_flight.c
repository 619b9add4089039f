/* test_flight.c - requests that are under way when their leader or the link to it fails. */
#include "base/mem.h"
#include "raft/member/internal.h"
#include "tests/raft/member/group.h"

enum { ORIGIN = 2, SOON_MS = 150 };

static void start_put(struct group *g, size_t i, struct ask *a)
{
    const struct proposal put = {.kind = PROPOSE_PUT, .key = "k", .value = slice_str("v")};
    assert_int_equal(propose_start(&g->nodes[i].f, a, &put), OK);
    group_run(g, 1);
}

static enum err answer_of(struct ask *a)
{
    assert_true(ask_answered(a));
    enum err e = ask_wait(a);
    ask_release(a);
    return e;
}

/* Lets every late message arrive. */
static void end_with_puts_applied(struct group *g, int64_t n)
{
    g->fate = NULL;
    group_run(g, 3 * SOON_MS);
    assert_int_equal(engine_revision(member_engine(group_member(g, ORIGIN))), 1 + n);
    group_destroy(g);
}

static enum fate hold_old_proposals(const struct raft_message *m)
{
    return m->type == RAFT_MSG_PROP && m->to == MEMBER_ID(0) ? HOLD : DELIVER;
}

static enum fate hold_first_copies(const struct raft_message *m)
{
    return m->type == RAFT_MSG_PROP && !m->reject ? HOLD : DELIVER;
}

static enum fate cut_first(const struct raft_message *m)
{
    return m->from == MEMBER_ID(0) || m->to == MEMBER_ID(0) ? DROP : DELIVER;
}

static enum fate origin_hears_nothing(const struct raft_message *m)
{
    return m->to == MEMBER_ID(ORIGIN) ? DROP : DELIVER;
}

static enum fate origin_gets_no_entries(const struct raft_message *m)
{
    bool append = m->type == RAFT_MSG_APP && m->to == MEMBER_ID(ORIGIN);
    return append ? HOLD : hold_old_proposals(m);
}

static void a_lost_write_is_repeated_before_later_ones(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask first;
    struct ask second;
    start_put(g, ORIGIN, &first);
    group_kill(g, 0);
    start_put(g, ORIGIN, &second);
    group_run(g, SOON_MS);
    assert_int_equal(answer_of(&first), OK);
    assert_int_equal(answer_of(&second), OK);
    assert_true(first.op.result.revision < second.op.result.revision);
    end_with_puts_applied(g, 2);
}

static void a_write_that_the_next_leader_holds_is_not_repeated(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask put;
    start_put(g, ORIGIN, &put);
    group_run(g, 2);
    assert_false(ask_answered(&put));
    group_kill(g, 0);
    group_run(g, SOON_MS);
    assert_int_equal(answer_of(&put), OK);
    end_with_puts_applied(g, 1);
}

/* The old leader gets the first copy as a follower, or as the leader of a later term. */
static void a_late_copy_is_ignored(void **state)
{
    (void)state;
    for (int elected_again = 0; elected_again <= 1; elected_again++) {
        struct group *g = group_create(3);
        struct ask put;
        g->fate = hold_old_proposals;
        start_put(g, ORIGIN, &put);
        group_elect(g, 1);
        assert_int_equal(answer_of(&put), OK);
        if (elected_again) {
            group_elect(g, 0);
        }
        end_with_puts_applied(g, 1);
    }
}

static void a_deposed_leader_repeats_its_own_write_but_no_change_of_members(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    const struct member_change change = {.kind = MEMBER_REMOVE, .id = MEMBER_ID(ORIGIN)};
    struct ask removal = {.op = {.kind = MEMBER_CHANGE, .change = &change}};
    struct ask put;
    g->fate = cut_first;
    assert_int_equal(ask_submit(&g->nodes[0].f, &removal), OK);
    start_put(g, 0, &put);
    group_elect(g, 1);
    g->fate = NULL;
    group_run(g, SOON_MS);
    assert_int_equal(answer_of(&put), OK);
    assert_int_equal(answer_of(&removal), ERR_TIMEOUT_LEADER);
    end_with_puts_applied(g, 1);
}

static void a_write_that_a_snapshot_may_hold_is_not_repeated(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask put;
    g->fate = origin_hears_nothing;
    start_put(g, ORIGIN, &put);
    group_run(g, 10);
    group_elect(g, 1);
    raft_compact(group_member(g, 1)->raft, UINT64_MAX);
    g->fate = NULL;
    group_run(g, 2 * SOON_MS);
    assert_int_equal(answer_of(&g->nodes[ORIGIN].install), OK);
    assert_int_equal(answer_of(&put), ERR_TIMEOUT_LEADER);
    end_with_puts_applied(g, 1);
}

static void a_leader_without_support_gets_no_term_and_no_second_copy(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask put;
    g->proposals = PEER_PROPOSALS_PLAIN;
    g->n_bound_sent = 0;
    g->fate = hold_old_proposals;
    start_put(g, ORIGIN, &put);
    group_elect(g, 1);
    assert_false(ask_answered(&put));
    g->fate = NULL; /* the old leader forwards it */
    group_run(g, SOON_MS);
    assert_int_equal(answer_of(&put), OK);
    assert_int_equal(g->n_bound_sent, 0);
    end_with_puts_applied(g, 1);
}

static void report_link_failure(struct group *g)
{
    member_link_news(group_member(g, ORIGIN), MEMBER_ID(0), LINK_NEWS_UNREACHABLE);
    group_run(g, SOON_MS);
}

static void a_second_copy_may_overtake_the_first(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask put;
    g->fate = hold_first_copies;
    start_put(g, ORIGIN, &put);
    report_link_failure(g);
    assert_int_equal(answer_of(&put), OK);
    end_with_puts_applied(g, 1);
}

static void several_copies_in_one_term_are_appended_once(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask put;
    g->fate = origin_gets_no_entries;
    g->n_bound_sent = 0;
    start_put(g, ORIGIN, &put);
    report_link_failure(g);
    report_link_failure(g);
    assert_int_equal(g->n_bound_sent, 3);
    g->fate = NULL;
    group_run(g, SOON_MS);
    assert_int_equal(answer_of(&put), OK);
    end_with_puts_applied(g, 1);
}

static void a_second_copy_is_dropped_if_the_first_may_be_compacted(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask put;
    g->fate = origin_hears_nothing;
    start_put(g, ORIGIN, &put);
    group_run(g, 10);
    raft_compact(group_member(g, 0)->raft, UINT64_MAX);
    report_link_failure(g);
    end_with_puts_applied(g, 1);
    ask_release(&put);
}

static void etcd_gets_no_second_copy_in_one_term(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask put;
    g->proposals = PEER_PROPOSALS_BOUND;
    g->n_bound_sent = 0;
    g->fate = hold_first_copies;
    start_put(g, ORIGIN, &put);
    report_link_failure(g);
    assert_int_equal(g->n_bound_sent, 1);
    end_with_puts_applied(g, 1);
    ask_release(&put);
}

static void a_read_waits_for_the_next_leader_but_not_for_ever(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    struct ask read = {.op.kind = MEMBER_READ_INDEX};
    assert_int_equal(ask_submit(&g->nodes[ORIGIN].f, &read), OK);
    group_run(g, 1);
    group_kill(g, 0);
    group_run(g, SOON_MS);
    assert_int_equal(answer_of(&read), OK);

    read = (struct ask){.op.kind = MEMBER_READ_INDEX};
    assert_int_equal(ask_submit(&g->nodes[ORIGIN].f, &read), OK);
    group_run(g, 1);
    group_kill(g, 1);
    group_run(g, GROUP_ELECTION_MS + SOON_MS);
    assert_int_equal(answer_of(&read), ERR_LEADER_CHANGED);
    group_destroy(g);
}

static enum fate drop_reads(const struct raft_message *m)
{
    return m->type == RAFT_MSG_READ_INDEX ? DROP : DELIVER;
}

/* As in etcd. jetcd has few attempts, and would use them up sooner otherwise. */
static void the_timeout_of_a_read_begins_with_its_round(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    unsigned timeout_ms = (unsigned)group_member(g, ORIGIN)->request_timeout_ms;
    struct ask reads[2] = {{.op.kind = MEMBER_READ_INDEX}, {.op.kind = MEMBER_READ_INDEX}};
    g->fate = drop_reads;
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(ask_submit(&g->nodes[ORIGIN].f, &reads[i]), OK);
        group_run(g, 1);
    }
    group_run(g, timeout_ms + SOON_MS);
    assert_int_equal(answer_of(&reads[0]), ERR_TIMEOUT);
    group_run(g, timeout_ms - 2 * SOON_MS);
    assert_false(ask_answered(&reads[1]));
    group_run(g, 3 * SOON_MS);
    assert_int_equal(answer_of(&reads[1]), ERR_TIMEOUT);
    group_destroy(g);
}

/* The follower must send its clients away before the leader's window is full. */
static void a_memory_limit_brings_the_outage_of_a_hung_log_forward(void **state)
{
    (void)state;
    static const uint8_t value[256 << 10];
    const struct proposal put = {
        .kind = PROPOSE_PUT, .key = "k", .value = slice_of(value, sizeof(value))};
    struct group *g = group_create(3);
    struct member *follower = group_member(g, ORIGIN);
    follower->budgets = member_budgets_of(BUDGET_MEMORY_BYTES_MIN);
    g->nodes[ORIGIN].log_hangs = true;
    for (size_t sent = 0; sent < follower->budgets.inflight_bytes / 4 * 3; sent += sizeof(value)) {
        assert_int_equal(member_outage(follower), OUTAGE_NONE);
        struct ask a;
        assert_int_equal(propose_start(&g->nodes[ORIGIN].f, &a, &put), OK);
        group_run(g, GROUP_ELECTION_MS / 2);
        assert_int_equal(answer_of(&a), OK);
    }
    assert_int_equal(member_outage(follower), OUTAGE_SHORT);
    g->nodes[ORIGIN].log_hangs = false;
    group_destroy(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_write_is_repeated_before_later_ones),
        cmocka_unit_test(a_write_that_the_next_leader_holds_is_not_repeated),
        cmocka_unit_test(a_late_copy_is_ignored),
        cmocka_unit_test(a_deposed_leader_repeats_its_own_write_but_no_change_of_members),
        cmocka_unit_test(a_write_that_a_snapshot_may_hold_is_not_repeated),
        cmocka_unit_test(a_leader_without_support_gets_no_term_and_no_second_copy),
        cmocka_unit_test(a_second_copy_may_overtake_the_first),
        cmocka_unit_test(several_copies_in_one_term_are_appended_once),
        cmocka_unit_test(a_second_copy_is_dropped_if_the_first_may_be_compacted),
        cmocka_unit_test(etcd_gets_no_second_copy_in_one_term),
        cmocka_unit_test(a_read_waits_for_the_next_leader_but_not_for_ever),
        cmocka_unit_test(the_timeout_of_a_read_begins_with_its_round),
        cmocka_unit_test(a_memory_limit_brings_the_outage_of_a_hung_log_forward),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
