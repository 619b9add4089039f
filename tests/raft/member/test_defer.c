/* test_defer.c - when a leader's held messages go out, and when a follower calls itself idle. */
#include "base/assert.h"
#include "raft/core/defer.h"
#include "raft/member/internal.h"
#include "tests/raft/member/group.h"

enum { LEADER = 0, FOLLOWER = 1, QUIET_MS = 10 };

static unsigned n_alarms;
static uint64_t last_hint; /* of the follower's acknowledgements */

static void set_alarm(void *arg, uint32_t after_ns)
{
    (void)arg;
    assert_true(after_ns <= 2000000);
    n_alarms++;
}

static enum fate note_hints(const struct raft_message *m)
{
    if (m->type == RAFT_MSG_APP_RESP && m->from == MEMBER_ID(FOLLOWER)) {
        last_hint = m->reject_hint;
    }
    return DELIVER;
}

static struct group *start(void)
{
    struct group *g = group_create(3);
    group_run(g, QUIET_MS);
    g->nodes[LEADER].transport.set_alarm = set_alarm;
    g->fate = note_hints;
    n_alarms = 0;
    return g;
}

static void begin_put(struct group *g, size_t i, struct ask *a)
{
    const struct proposal put = {.kind = PROPOSE_PUT, .key = "k", .value = slice_str("v")};
    assert_int_equal(propose_start(&g->nodes[i].f, a, &put), OK);
    group_run(g, 1);
}

static void await_answer(struct group *g, struct ask *a)
{
    for (unsigned ms = 0; !ask_answered(a); ms++) {
        assert_true(ms < QUIET_MS);
        group_run(g, 1);
    }
    assert_int_equal(ask_wait(a), OK);
    ask_release(a);
}

static int64_t revision_of(struct group *g, size_t i)
{
    return engine_revision(member_engine(group_member(g, i)));
}

static void a_lone_write_is_announced_at_once_and_a_close_second_by_the_alarm(void **state)
{
    (void)state;
    struct group *g = start();
    struct ask puts[2];
    begin_put(g, LEADER, &puts[0]);
    begin_put(g, LEADER, &puts[1]);
    await_answer(g, &puts[0]);
    assert_int_equal(n_alarms, 0);
    await_answer(g, &puts[1]);
    assert_int_equal(n_alarms, 1);
    group_run(g, 1);
    assert_int_equal(revision_of(g, FOLLOWER), 2);
    group_run(g, 2);
    assert_int_equal(revision_of(g, FOLLOWER), 3);
    group_run(g, QUIET_MS);
    assert_int_equal(n_alarms, 1);
    group_destroy(g);
}

static void a_follower_is_idle_unless_it_has_a_watcher_or_a_write(void **state)
{
    (void)state;
    static const struct {
        size_t writer;
        bool has_watchers;
        uint64_t hint;
    } rows[] = {{LEADER, false, RAFT_HINT_IDLE}, {LEADER, true, 0}, {FOLLOWER, false, 0}};
    struct group *g = start();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct ask put;
        g->nodes[FOLLOWER].f.port.has_watchers = rows[i].has_watchers;
        last_hint = UINT64_MAX;
        begin_put(g, rows[i].writer, &put);
        await_answer(g, &put);
        assert_int_equal(last_hint, rows[i].hint);
        group_run(g, QUIET_MS);
    }
    group_destroy(g);
}

static enum fate lose_first_choice(const struct raft_message *m)
{
    return m->to == MEMBER_ID(FOLLOWER) ? DROP : DELIVER;
}

static void a_read_gets_past_a_silent_follower_long_before_the_next_heartbeat(void **state)
{
    (void)state;
    struct group *g = start();
    g->fate = lose_first_choice;
    for (unsigned i = 0; i < 3; i++) {
        struct ask read = {.op.kind = MEMBER_READ_INDEX};
        assert_int_equal(ask_submit(&g->nodes[LEADER].f, &read), OK);
        await_answer(g, &read);
    }
    group_destroy(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lone_write_is_announced_at_once_and_a_close_second_by_the_alarm),
        cmocka_unit_test(a_follower_is_idle_unless_it_has_a_watcher_or_a_write),
        cmocka_unit_test(a_read_gets_past_a_silent_follower_long_before_the_next_heartbeat),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
