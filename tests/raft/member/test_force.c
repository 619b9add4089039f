/* test_force.c - a forced start happens wholly or not at all, wherever the power fails. */
#include "tests/raft/member/fixture.h"

#include <stdlib.h>

#include "engine/history_name.h"

struct state {
    size_t n_members;
    uint64_t name;
    int64_t revision;
};

static void change(struct fixture *f, enum member_change_kind kind, uint64_t id)
{
    static const char *const urls[] = {"http://127.0.0.1:2381", NULL};
    const struct member_change what = {.kind = kind, .id = id, .peer_urls = urls};
    struct ask a = {.op = {.kind = MEMBER_CHANGE, .change = &what}};
    assert_int_equal(ask_submit(f, &a), OK);
    assert_int_equal(ask_wait(&a), OK);
    ask_release(&a);
}

static struct state state_of(struct fixture *f)
{
    struct engine *engine = member_engine(f->m);
    struct state s = {.name = engine_history_name(engine).name,
                      .revision = engine_revision(engine)};
    free(engine_members(engine, &s.n_members));
    return s;
}

/* With a learner as its peer, the member serves whether it was forced or not. */
static struct state found_with_learner(struct fixture *f)
{
    fixture_init(f);
    fixture_start(f);
    assert_int_equal(put(f, "key", "value"), OK);
    change(f, MEMBER_ADD_LEARNER, OTHER_MEMBER);
    struct state s = state_of(f);
    fixture_close(f);
    return s;
}

static struct state run(struct fixture *f, bool forced)
{
    f->force_new_cluster = forced;
    fixture_start(f);
    struct state s = state_of(f);
    fixture_close(f);
    return s;
}

/* Nothing reaches the store. Returns whether the start got past the write `n`. */
static bool cut_start(struct fixture *f, bool forced, uint64_t n, uint64_t seed)
{
    struct err_ctx ec = {{0}};
    f->force_new_cluster = forced;
    fixture_set_fault(f, &(struct vfs_fault_plan){.fail_at = n,
                                                  .sticky = true,
                                                  .writes_only = true,
                                                  .with = ERR_IO,
                                                  .tear_bytes = seed * 37 % 200});
    if (fixture_try_open(f, &ec) == OK) {
        member_close(&f->m);
        metrics_destroy(&f->metrics);
    }
    bool is_whole = vfs_fault_calls(f->fault) < n;
    fixture_clear_fault(f);
    vfs_mem_crash(f->disk, seed);
    return is_whole;
}

static void members_and_name_change_together(void **state)
{
    (void)state;
    size_t n_outcomes[2] = {0};
    bool is_whole = false;
    for (uint64_t n = 1; !is_whole; n++) {
        for (uint64_t seed = 0; seed < 4; seed++) {
            struct fixture f;
            const struct state before = found_with_learner(&f);
            bool again = seed % 2 == 1;
            is_whole = cut_start(&f, true, n, n + seed);
            (void)cut_start(&f, again, 1 + (n * 5 + seed) % 12, seed);
            const struct state after = run(&f, again);
            bool is_forced = after.n_members == 1;
            assert_true(is_forced || !(is_whole || again));
            assert_int_equal(after.name != before.name, is_forced);
            assert_int_equal(history_is_forced(after.name), is_forced);
            assert_int_equal(after.revision, before.revision);
            assert_int_equal(run(&f, false).name, after.name);
            n_outcomes[is_forced] += !again && !is_whole;
            fixture_deinit(&f);
        }
    }
    assert_true(n_outcomes[false] > 0 && n_outcomes[true] > 0);
}

static void only_leaving_other_members_renames_the_history(void **state)
{
    (void)state;
    struct fixture f;
    const struct state founded = found_with_learner(&f);
    const struct state forced = run(&f, true);
    assert_int_equal(run(&f, true).name, forced.name);
    fixture_start(&f);
    change(&f, MEMBER_ADD_LEARNER, MEMBER_ID(2));
    fixture_close(&f);
    const struct state second = run(&f, true);
    assert_int_equal(second.n_members, 1);
    assert_int_not_equal(second.name, forced.name);
    assert_int_not_equal(second.name, founded.name);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(members_and_name_change_together),
        cmocka_unit_test(only_leaving_other_members_renames_the_history),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
