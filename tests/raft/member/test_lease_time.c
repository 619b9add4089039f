/* test_lease_time.c - a lease that nobody renews ends, and not before its time. */
#include "engine/lease.h"
#include "raft/member/internal.h"
#include "tests/raft/member/group.h"

enum { LEASE = 7, SECOND_MS = 1000, STRIDE_MS = 50 };

static void grant(struct group *g, int64_t ttl_s)
{
    const struct proposal p = {.kind = PROPOSE_GRANT, .number = LEASE, .ttl = ttl_s};
    struct ask a;
    assert_int_equal(propose_start(&g->nodes[0].f, &a, &p), OK);
    group_run(g, 10);
    assert_true(ask_answered(&a));
    assert_int_equal(ask_wait(&a), OK);
    ask_release(&a);
}

static size_t n_holding(struct group *g)
{
    size_t n = 0;
    for (size_t i = 0; i < g->n; i++) {
        struct engine *e = member_engine(group_member(g, i));
        n += !g->nodes[i].dead && lease_exists(engine_leases(e), LEASE);
    }
    return n;
}

static void run_seconds(struct group *g, unsigned seconds)
{
    for (unsigned ms = 0; ms < seconds * SECOND_MS; ms += STRIDE_MS) {
        for (size_t i = 0; i < g->n; i++) {
            fixture_advance(&g->nodes[i].f, STRIDE_MS - 1);
        }
        group_run(g, 1);
    }
}

static void expiry_is_prompt_and_never_early(void **state)
{
    (void)state;
    for (unsigned phase_ms = 0; phase_ms < 100; phase_ms += 33) {
        struct group *g = group_create(3);
        group_run(g, phase_ms);
        grant(g, 3);
        group_run(g, 3 * SECOND_MS - 10);
        assert_int_equal(n_holding(g), 3);
        group_run(g, 120);
        assert_int_equal(n_holding(g), 0);
        group_destroy(g);
    }
}

static void renew_at(struct group *g, size_t i)
{
    struct ask a = {.op = {.kind = MEMBER_RENEW, .lease_id = LEASE}};
    assert_int_equal(ask_submit(&g->nodes[i].f, &a), OK);
    group_run(g, 5);
    assert_true(ask_answered(&a));
    assert_int_equal(ask_wait(&a), OK);
    ask_release(&a);
}

static enum fate isolate_first(const struct raft_message *m)
{
    return m->from == MEMBER_ID(0) || m->to == MEMBER_ID(0) ? DROP : DELIVER;
}

/* A client that balances its calls can reach the new leader first, and the deposed one after it. */
static void a_renewal_at_the_successor_keeps_the_old_leaders_promise(void **state)
{
    (void)state;
    struct group *g = group_create(3);
    grant(g, 3);
    group_run(g, SECOND_MS);
    renew_at(g, 0);
    g->fate = isolate_first;
    member_link_news(group_member(g, 1), MEMBER_ID(0), LINK_NEWS_GONE);
    member_link_news(group_member(g, 2), MEMBER_ID(0), LINK_NEWS_GONE);
    group_run(g, 50);
    assert_int_equal(group_leaders(g), 2);
    renew_at(g, member_status(group_member(g, 1)).is_leader ? 1 : 2);
    group_run(g, 180);
    renew_at(g, 0);
    group_run(g, 3 * SECOND_MS - 5);
    assert_int_equal(n_holding(g), 3);
    group_run(g, GROUP_ELECTION_MS);
    assert_int_equal(n_holding(g), 1);
    group_destroy(g);
}

/* Each change adds the 10 s since the last checkpoint, and up to 2 s of rounding and election. */
static void a_long_lease_ends_although_leaders_change(void **state)
{
    (void)state;
    struct group *g = group_create(5);
    grant(g, 1000);
    for (int change = 0; change < 2; change++) {
        run_seconds(g, 310);
        assert_int_equal(group_leaders(g), 1);
        size_t i = 0;
        while (g->nodes[i].dead || !member_status(group_member(g, i)).is_leader) {
            i++;
        }
        group_kill(g, i);
    }
    run_seconds(g, 379);
    assert_int_equal(n_holding(g), 3);
    run_seconds(g, 30);
    assert_int_equal(n_holding(g), 0);
    group_destroy(g);
}

static bool look_for_lease(struct member *m, struct member_op *op)
{
    op->err = lease_exists(engine_leases(member_engine(m)), LEASE) ? OK : ERR_LEASE_NOT_FOUND;
    return true;
}

/* The puts follow whatever the leader proposes at the new time. */
static bool is_alive_after(struct fixture *f, unsigned seconds)
{
    fixture_advance(f, (uint64_t)seconds * SECOND_MS);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(put(f, "k", "v"), OK);
    }
    struct ask a = {.op = {.kind = MEMBER_CALL, .call = look_for_lease}};
    assert_int_equal(ask_submit(f, &a), OK);
    return ask_wait(&a) == OK;
}

static void a_long_lease_ends_although_its_member_restarts(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f);
    fixture_start(&f);
    const struct proposal p = {.kind = PROPOSE_GRANT, .number = LEASE, .ttl = 10000};
    assert_int_equal(propose(&f, &p), OK);
    for (int life = 0; life < 3; life++) {
        assert_true(is_alive_after(&f, 3000));
        fixture_close(&f);
        fixture_start(&f);
    }
    assert_true(is_alive_after(&f, 900));
    assert_false(is_alive_after(&f, 200));
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(expiry_is_prompt_and_never_early),
        cmocka_unit_test(a_renewal_at_the_successor_keeps_the_old_leaders_promise),
        cmocka_unit_test(a_long_lease_ends_although_leaders_change),
        cmocka_unit_test(a_long_lease_ends_although_its_member_restarts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
