/* test_revocations.c - which revocations a store owes to earlier states of its cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/string_list.h"
#include "cluster/keys/revocations.h"
#include "tests/cluster/hosts/life.h"

#define NONE "{}"
#define LAPTOP "/pintle/access={\"credentials\":[{\"id\":\"laptop\",\"user\":\"kim\"}]}"
#define BARRED "/pintle/access={\"barredUsers\":[\"kim\"]}"
#define TOKEN "/registry/secrets/kube-system/bootstrap-token-abcdef=sealed"
#define HOLDS "/pintle/hosts/w=K;/pintle/hosts/w+details={\"key\":\"K\"}"
#define REPLACED "/pintle/hosts/w=L;/pintle/hosts/w+details={\"key\":\"L\",\"formerKey\":\"K\"}"
#define REMOVED "/pintle/hosts/w=;/pintle/hosts/w+details={\"formerKey\":\"K\",\"barred\":true}"
#define CHOSEN(epoch) "chosen" #epoch ";" /* the epoch of a restore with --backup-access */
#define LISTED(subject, stamp) "/pintle/revoked={\"" subject "\":\"" stamp "\"}"

struct state {
    int64_t epoch, revision;
    const char *rows; /* KEY=VALUE, with semicolons between them */
};

static struct revocations *state_of(struct arena *a, struct state state)
{
    struct dict rows = {.arena = a};
    STRINGS_EACH (row, str_split(a, state.rows, ';')) {
        char *value = strchr(*row, '=');
        if (value != NULL) {
            *value++ = '\0';
            assert_true(revocations_reads(slice_str(*row)));
            dict_put(&rows, slice_str(*row), value);
        }
    }
    struct cluster_record *record = life_record(a, 1);
    record->epoch = state.epoch;
    record->history.access_epoch =
        str_starts(state.rows, "chosen") ? strtol(state.rows + strlen("chosen"), NULL, 10) : 0;
    return revocations_of(a, &rows, record, state.revision);
}

/* A restore finds the states, and the restored server then reads their result from its file. */
static const struct {
    const char *claim;
    struct state found[3], restored;
    const char *refused; /* what it has to take from its store, with commas */
} rows[] = {
    {"a kubeconfig that is gone was revoked",
     {{0, 20, NONE}, {0, 10, LAPTOP}},
     {5, 99, LAPTOP},
     "kubeconfig laptop"},
    {"so was a token", {{0, 10, TOKEN}, {0, 20, NONE}}, {5, 99, TOKEN}, "token abcdef"},
    {"one that a stale server has never had was not",
     {{0, 20, LAPTOP}, {0, 10, NONE}},
     {5, 99, LAPTOP},
     ""},
    {"nor one that an earlier restore has dropped",
     {{0, 20, LAPTOP}, {3, 50, NONE}},
     {5, 99, LAPTOP},
     ""},
    {"the list carries a revocation across histories",
     {{0, 10, LAPTOP}, {3, 50, LISTED("kubeconfig laptop", "0 20")}},
     {5, 99, LAPTOP},
     "kubeconfig laptop"},
    {"a later history does not hide what an earlier one knows",
     {{3, 50, LAPTOP}, {0, 20, NONE}, {0, 10, LAPTOP}},
     {5, 99, LAPTOP},
     "kubeconfig laptop"},
    {"a bar stays", {{0, 10, NONE}, {0, 20, BARRED}}, {5, 99, NONE}, "user kim"},
    {"unless it was lifted", {{0, 10, NONE}, {0, 20, BARRED}, {0, 30, NONE}}, {5, 99, NONE}, ""},
    {"also after the restore", {{0, 20, BARRED}}, {5, 99, LISTED("user kim", "5 90")}, ""},
    {"or between two restores", {{0, 20, BARRED}}, {5, 99, LISTED("user kim", "3 50")}, ""},
    {"or before the backup", {{0, 20, BARRED}}, {5, 99, LISTED("user kim", "0 30")}, ""},
    {"a second bar outlasts the lifting of the first",
     {{0, 40, BARRED}},
     {5, 99, LISTED("user kim", "0 30")},
     "user kim"},
    {"a removed host stays out", {{0, 20, REMOVED}}, {5, 99, HOLDS}, "host w K,node w"},
    {"also if the backup has never heard of it",
     {{0, 20, REMOVED}},
     {5, 99, NONE},
     "host w K,node w"},
    {"so does a replaced one", {{0, 20, REPLACED}}, {5, 99, HOLDS}, "host w K"},
    {"but not its successor", {{0, 10, HOLDS}}, {5, 99, REPLACED}, ""},
    {"--backup-access binds those who follow", {{0, 20, BARRED}}, {5, 99, CHOSEN(5) NONE}, ""},
    {"and later restores", {{0, 20, BARRED}, {3, 50, CHOSEN(3) NONE}}, {5, 99, NONE}, ""},
    {"but not later revocations", {{3, 50, CHOSEN(3) BARRED}}, {5, 99, CHOSEN(3) NONE}, "user kim"},
    {"an old store that is put back is mended", {{0, 20, BARRED}}, {0, 10, NONE}, "user kim"},
};

static void access_never_goes_back(void **state)
{
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct revocations *found[ARRAY_LEN(rows[i].found)];
        size_t n = 0;
        for (; n < ARRAY_LEN(found) && rows[i].found[n].rows != NULL; n++) {
            found[n] = state_of(a, rows[i].found[n]);
        }
        const char *file = revocations_text(a, revocations_newest(a, found, n));
        struct revocations *restored = state_of(a, rows[i].restored);
        revocations_inherit(a, restored, revocations_parse(a, slice_str(file)));
        const char *const *refused = NULL;
        DICT_EACH (entry, &restored->owed) {
            const char *subject = str_of_slice(a, entry->key);
            refused = string_list_with(a, refused,
                                       revocations_admit(a, restored, subject) ? subject : NULL);
        }
        if (!str_eq(str_join(a, refused, ","), rows[i].refused)) {
            fail_msg("%s: %s", rows[i].claim, str_join(a, refused, ","));
        }
    }
}

static void another_cluster_revokes_nothing(void **state)
{
    struct arena *a = *state;
    struct revocations *found[] = {state_of(a, (struct state){0, 10, NONE}),
                                   state_of(a, (struct state){0, 20, BARRED})};
    found[1]->cluster = "other";
    revocations_inherit(a, found[0], found[1]);
    assert_int_equal(found[0]->owed.n, 0);
    assert_int_equal(revocations_newest(a, found, 2)->revision, 10);
}

static void a_full_list_drops_tokens_first_and_is_written_once(void **state)
{
    struct arena *a = *state;
    struct revocations *before = state_of(a, (struct state){0, 10, LAPTOP});
    for (unsigned i = 0; i < REVOCATIONS_LISTED_MAX; i++) {
        dict_put(&before->valid, slice_str(str_printf(a, "token t%u", i)), "");
    }
    struct revocations *after = state_of(a, (struct state){0, 20, NONE});
    revocations_inherit(a, after, before);
    const char *list = str_printf(a, "/pintle/revoked=%s", revocations_settle(a, after));
    assert_non_null(strstr(list, "{\"kubeconfig laptop\":\"0 20\",\"token t1\":"));
    after->owed = (struct dict){.arena = a};
    struct revocations *next = state_of(a, (struct state){0, 30, list});
    revocations_inherit(a, next, after);
    assert_null(revocations_settle(a, next));
}

static void the_differences_are_listed(void **state)
{
    struct arena *a = *state;
    struct revocations *backup = state_of(a, (struct state){0, 10, LAPTOP ";" HOLDS});
    struct revocations *newest = state_of(a, (struct state){0, 20, TOKEN ";" REMOVED});
    revocations_inherit(a, newest, backup);
    assert_string_equal(str_join(a, revocations_describe(a, backup, newest, true), "\n"),
                        "Revoked since the backup, and given back by --backup-access:\n"
                        "  the former host w\n"
                        "  the kubeconfig laptop of \"kim\"\n"
                        "Newer than the backup, and refused. Invite them again:\n"
                        "  the join token abcdef");
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(access_never_goes_back, a),
        cmocka_unit_test_prestate(another_cluster_revokes_nothing, a),
        cmocka_unit_test_prestate(a_full_list_drops_tokens_first_and_is_written_once, a),
        cmocka_unit_test_prestate(the_differences_are_listed, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
