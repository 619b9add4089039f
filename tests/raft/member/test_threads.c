/* test_threads.c - which of a member's threads does what, and who wakes whom.
 *
 * Ticks and periodic commits are a day away, so a test ends only if no wake-up is lost.
 */
#include "tests/raft/member/fixture.h"

#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "raft/member/borrow.h"
#include "raft/member/internal.h"

enum { DAY_MS = 24 * 3600 * 1000, POLLS_MAX = 30000 };

#define await(condition)                                                                           \
    for (int n_polls = 0; !(condition); n_polls++) {                                               \
        assert_true(n_polls < POLLS_MAX);                                                          \
        (void)poll(NULL, 0, 1);                                                                    \
    }

static void configure(struct fixture *f, struct member_config *cfg)
{
    (void)f;
    cfg->flush_ms = cfg->heartbeat_ms = DAY_MS;
    cfg->election_ms = 2 * DAY_MS;
    cfg->reserve_dir = DATA_DIR;
    cfg->no_sync = true; /* so there is no reserve file */
}

static void init(struct fixture *f)
{
    fixture_init(f);
    fixture_freeze(f);
    f->configure = configure;
}

static bool is_thread(const char *expected)
{
    char name[16];
    return pthread_getname_np(pthread_self(), name, sizeof(name)) == 0 &&
           strcmp(name, expected) == 0;
}

static bool note_thread(struct member *m, struct member_op *op)
{
    (void)m;
    op->revision = is_thread("member");
    return true;
}

static void a_borrower_does_little_work_itself_and_wakes_the_member_for_more(void **state)
{
    (void)state;
    struct fixture f;
    init(&f);
    fixture_start(&f);
    assert_int_equal(put(&f, "k", "v"), OK);
    for (unsigned over = 0; over <= 1; over++) {
        struct ask a = {.op = {.kind = MEMBER_CALL, .call = note_thread}};
        await(member_borrow(f.m));
        assert_int_equal(ask_submit(&f, &a), OK);
        member_give_back(f.m, MEMBER_BORROWED_WORK_MAX + over);
        assert_int_equal(ask_wait(&a), OK);
        assert_int_equal(a.op.revision, over);
    }
    fixture_deinit(&f);
}

static void a_stop_wakes_all_threads_and_stores_what_is_applied(void **state)
{
    (void)state;
    struct fixture f;
    init(&f);
    fixture_start(&f);
    assert_int_equal(ask_kind(&f, MEMBER_FLUSH), OK);
    assert_int_equal(put(&f, "k", "v"), OK);
    await(member_borrow(f.m));
    member_give_back(f.m, 0);
    fixture_close(&f);
    fixture_open(&f);
    assert_int_equal(engine_revision(f.m->engine), 2);
    fixture_deinit(&f);
}

static unsigned n_threads(const char *line)
{
    glob_t tasks;
    unsigned n = 0;
    assert_int_equal(glob("/proc/self/task/*/comm", 0, NULL, &tasks), 0);
    for (size_t i = 0; i < tasks.gl_pathc; i++) {
        char name[32];
        FILE *file = fopen(tasks.gl_pathv[i], "re");
        if (file != NULL) { /* otherwise the thread has just ended */
            n += fgets(name, sizeof(name), file) != NULL && strcmp(name, line) == 0;
            (void)fclose(file);
        }
    }
    globfree(&tasks);
    return n;
}

/* The kernel may list a thread for a moment after it was joined. */
static void each_thread_has_its_name_and_ends_with_the_member(void **state)
{
    (void)state;
    static const char *const rows[] = {"member\n", "store\n", "warm\n", "catch-up\n"};
    struct fixture f;
    init(&f);
    fixture_start(&f);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        await(n_threads(rows[i]) == 1);
    }
    fixture_deinit(&f);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        await(n_threads(rows[i]) == 0);
    }
}

static void an_idle_store_measures_the_disk(void **state)
{
    (void)state;
    struct fixture f;
    init(&f);
    f.n_initial = 2;
    fixture_open(&f);
    member_start(f.m);
    assert_true(atomic_load(&f.m->disk.measured));
    fixture_turn(&f);
    assert_int_equal(ask_kind(&f, MEMBER_FLUSH), OK);
    atomic_store(&f.m->disk.measured, false);
    await(atomic_load(&f.m->disk.measured));
    fixture_deinit(&f);
}

static _Atomic unsigned n_warmed;

/* Records stay cold, however often they are loaded. */
static bool find_cold(struct backend_read *r, const struct slice *keys, size_t n, unsigned how,
                      struct slice *values)
{
    (void)r;
    (void)keys;
    (void)values;
    n_warmed += is_thread("warm") ? (unsigned)n : 0;
    return (how & FIND_NO_WAIT) == 0;
}

static void an_entry_has_its_cold_records_loaded_a_bounded_number_of_times(void **state)
{
    (void)state;
    /* A Put of "k" that asks for the previous value, with the request id 1. */
    static const char entry[] = "\x22\x05\x0a\x01k\x20\x01\xa2\x06\x02\x08\x01";
    struct fixture f;
    init(&f);
    ((struct backend_ops *)(uintptr_t)f.store.base.ops)->find_records = find_cold;
    fixture_start(&f);
    assert_int_equal(put(&f, "k", "v"), OK);
    for (unsigned n = 1; n <= 2; n++) {
        assert_int_equal(ask_kind(&f, MEMBER_FLUSH), OK);
        fixture_turn(&f);
        struct ask a = {
            .op = {.kind = MEMBER_PROPOSE, .request_id = 1, .data = buf_copy(slice_str(entry))}};
        assert_int_equal(ask_submit(&f, &a), OK);
        assert_int_equal(ask_wait(&a), OK);
        assert_non_null(a.op.result.body);
        ask_release(&a);
        assert_int_equal(n_warmed, n * MEMBER_WARM_ROUNDS);
    }
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_borrower_does_little_work_itself_and_wakes_the_member_for_more),
        cmocka_unit_test(a_stop_wakes_all_threads_and_stores_what_is_applied),
        cmocka_unit_test(each_thread_has_its_name_and_ends_with_the_member),
        cmocka_unit_test(an_idle_store_measures_the_disk),
        cmocka_unit_test(an_entry_has_its_cold_records_loaded_a_bounded_number_of_times),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
