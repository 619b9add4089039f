/* test_sharing.c - sets of shared files, their rollout, and the stages of encryption. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/settings/encryption.h"
#include "cluster/settings/rollout.h"

static struct fileset *set_of(struct arena *a, const char *const *names)
{
    struct fileset *set = fileset_copy(a, NULL);
    set->version = 1;
    STRINGS_EACH (name, names) {
        fileset_put(a, set, *name, slice_str(*name));
    }
    return set;
}

static void a_set_names_no_file_outside_its_two_folders(void **state)
{
    struct arena *a = *state;
    const struct fileset *good = set_of(a, STRINGS("settings/b", "authority/a", "settings/a"));
    assert_null(fileset_changes(a, good, fileset_decode(a, fileset_encode(a, good)))[0]);
    STRINGS_EACH (name, STRINGS("flags.yaml", "pki/admin.key", "settings/../x", "settings/..",
                                "settings/", "authority/a/b", FILESET_INSTALLED)) {
        assert_null(fileset_decode(a, fileset_encode(a, set_of(a, STRINGS(*name)))));
    }
}

static void a_set_is_bounded(void **state)
{
    struct arena *a = *state;
    struct fileset *set = set_of(a, NULL);
    for (unsigned i = 0; i <= FILESET_FILES_MAX; i++) {
        assert_null(fileset_refusal(a, set));
        fileset_put(a, set, str_printf(a, "settings/%u", i), slice_str(""));
    }
    assert_non_null(fileset_refusal(a, set));
    set = set_of(a, STRINGS("settings/a"));
    fileset_put(a, set, "settings/b",
                slice_of(xarena_calloc(a, FILESET_BYTES_MAX, 1), FILESET_BYTES_MAX));
    assert_non_null(fileset_refusal(a, set));
}

static void only_files_that_are_read_once_need_a_restart(void **state)
{
    struct arena *a = *state;
    assert_false(
        fileset_needs_restart(a, NULL, set_of(a, STRINGS("settings/a.live", ENCRYPTION_OWN))));
    assert_true(fileset_needs_restart(a, NULL, set_of(a, STRINGS("settings/a.1"))));
    assert_true(fileset_needs_restart(a, set_of(a, STRINGS(FILESET_FLAGS)), NULL));
}

/* A letter for each server: it Holds, is Silent or Refuses. A learner's is in lower case. */
static void the_record_names_only_what_most_voters_hold(void **state)
{
    static const struct {
        const char *servers;
        bool needs_all, is_named, may_pass;
    } rows[] = {
        {"H", false, true, false},   {"Hs", false, true, false},   {"Sh", false, false, true},
        {"HHS", false, true, false}, {"HSS", false, false, true},  {"HShh", false, false, true},
        {"HHS", true, false, true},  {"HHR", false, false, false}, {"HHHr", false, false, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct offer offers[4];
        size_t n = 0;
        size_t n_voters = 0;
        for (const char *c = rows[i].servers; *c != '\0'; c++) {
            const char *results = "hsr";
            offers[n++] = (struct offer){
                "x", *c < 'a', (enum offer_result)(strchr(results, *c | ' ') - results), ""};
            n_voters += *c < 'a';
        }
        struct rollout_refusal got =
            rollout_weigh_offers(*state, offers, n, n_voters, rows[i].needs_all);
        assert_int_equal(got.reason == NULL, rows[i].is_named);
        assert_int_equal(got.may_pass, rows[i].may_pass);
    }
}

static void a_server_follows_the_record_and_restarts_in_its_turn(void **state)
{
    (void)state;
#define OLD_SET .installed = "old", .holds = true, .needs_restart = true
    static const struct {
        const char *restarting;
        int64_t restarting_for;
        struct rollout_state state;
        enum rollout_action action;
    } rows[] = {
        {"", 0, {.installed = "new", .holds = true, .serves = true}, ROLLOUT_NOTHING},
        {"", 0, {.installed = "old"}, ROLLOUT_FETCH},
        {"", 0, {.installed = "old", .is_only_member = true}, ROLLOUT_NAME_OWN},
        {"b", 2, {.installed = "old", .holds = true, .serves = true}, ROLLOUT_INSTALL},
        {"b", 2, {OLD_SET}, ROLLOUT_RESTART},
        {"", 0, {OLD_SET, .serves = true}, ROLLOUT_TAKE_LOCK},
        {"a", 2, {OLD_SET, .serves = true}, ROLLOUT_RESTART},
        {"a", 2, {.installed = "new", .holds = true}, ROLLOUT_NOTHING},
        {"a", 2, {.installed = "new", .holds = true, .serves = true}, ROLLOUT_RELEASE_LOCK},
        {"a", 2, {.installed = "new", .serves = true, .verifies = true}, ROLLOUT_NOTHING},
        {"b", 2, {OLD_SET, .serves = true, .waited_ms = UINT32_MAX}, ROLLOUT_WAIT},
        {"b", 2, {OLD_SET, .serves = true, .lock_is_void = true}, ROLLOUT_TAKE_LOCK},
        {"b", 1, {OLD_SET, .serves = true}, ROLLOUT_WAIT},
        {"b", 1, {OLD_SET, .serves = true, .waited_ms = ROLLOUT_PATIENCE_MS}, ROLLOUT_TAKE_LOCK},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct cluster_record record = {
            .files = {NULL, 2, "new", rows[i].restarting, rows[i].restarting_for}};
        struct rollout_state given = rows[i].state;
        given.record = &record;
        given.name = "a";
        assert_int_equal(rollout_next(&given), rows[i].action);
    }
}

static void new_keys_wait_until_one_server_has_uploaded_them(void **state)
{
    (void)state;
    const struct cluster_record record = {.n_servers = 2};
    struct server_report reports[2] = {0};
    const struct server_probe probes[] = {{.report = &reports[0]}, {.report = &reports[1]}};
    assert_false(rollout_bucket_lacks_keys(&record, probes));
    reports[0].files.uploads = true;
    assert_true(rollout_bucket_lacks_keys(&record, probes));
    reports[1].files = (struct files_report){.uploads = true, .keys_are_uploaded = true};
    assert_false(rollout_bucket_lacks_keys(&record, probes));
}

static bool reads(struct arena *a, const struct fileset *set, const char *config)
{
    const struct encryption_plan plan = encryption_plan_of(a, set);
    return str_eq(plan.writer, config) || str_eq(str_or(plan.offered, ""), config) ||
           str_in(config, plan.former);
}

/* Any sequence of offers and steps. Between two steps of the leader, a server may run by any of the
 * sets since the last one, and each has to read what the others write or have written. */
static void no_order_of_offers_leaves_a_value_unreadable(void **state)
{
    (void)state;
    enum { N_STEPS = 7, N_MOVES = 4 };
    for (unsigned run = 0; run < 1u << (2 * N_STEPS); run += 3) {
        struct arena *a = xarena_create(0);
        const struct fileset *running[N_STEPS + 1] = {
            set_of(a, run % 2 == 0 ? STRINGS(ENCRYPTION_OWN) : NULL)};
        const char *stored[N_STEPS + 2] = {encryption_plan_of(a, running[0]).writer};
        size_t n_running = 1;
        size_t n_stored = 1;
        for (unsigned step = 0, moves = run; step < N_STEPS; step++, moves /= N_MOVES) {
            struct fileset *next = fileset_copy(a, running[n_running - 1]);
            enum encryption_stage stage = encryption_stage_of(next);
            if (moves % N_MOVES < 2) {
                encryption_offer(a, next, slice_str(str_printf(a, "key %u", step % 3)), moves % 2);
            } else {
                running[0] = running[n_running - 1];
                n_running = 1;
            }
            if (moves % N_MOVES >= 2 && stage == ENCRYPTION_READING) {
                encryption_promote(a, next);
            } else if (moves % N_MOVES >= 2 && stage == ENCRYPTION_REWRITING) {
                n_stored = 0;
                encryption_drop_former(next);
                assert_int_equal(encryption_stage_of(next), ENCRYPTION_SETTLED);
            }
            running[n_running++] = next;
            stored[n_stored++] = encryption_plan_of(a, next).writer;
            for (size_t i = 0; i < n_running * n_stored; i++) {
                assert_true(reads(a, running[i / n_stored], stored[i % n_stored]));
            }
        }
        arena_destroy(&a);
    }
}

static int set_up(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int tear_down(void **state)
{
    arena_destroy((struct arena **)state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_set_names_no_file_outside_its_two_folders),
        cmocka_unit_test(a_set_is_bounded),
        cmocka_unit_test(new_keys_wait_until_one_server_has_uploaded_them),
        cmocka_unit_test(only_files_that_are_read_once_need_a_restart),
        cmocka_unit_test(the_record_names_only_what_most_voters_hold),
        cmocka_unit_test(a_server_follows_the_record_and_restarts_in_its_turn),
        cmocka_unit_test(no_order_of_offers_leaves_a_value_unreadable),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
