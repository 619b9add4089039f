/* test_history.c - names of histories, and who follows which. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/cluster/hosts/life.h"

#define AGO(seconds) (LIFE_NOW_S - (seconds))

static void a_restore_by_an_earlier_release_has_a_name_of_its_own(void **state)
{
    struct arena *a = *state;
    struct cluster_record *record = life_record(a, 3);
    assert_string_equal(history_name(a, record), "0");
    record = life_restored(a, record, "c", 50, true);
    assert_string_equal(history_name(a, record), "50-c");
    assert_true(history_accepts(a, record, NULL));
    assert_false(history_accepts(a, record, "50-b"));
    record->epoch = 60;
    assert_string_equal(history_name(a, record), "60");
}

static void a_history_is_later_than_its_ancestors_whatever_the_clock_says(void **state)
{
    struct arena *a = *state;
    const struct cluster_record *first = life_restored(a, life_record(a, 3), "c", 500, false);
    const struct cluster_record *record = first;
    for (unsigned i = 0; i < 2 * HISTORY_ANCESTORS_MAX; i++) {
        const struct cluster_record *next = life_restored(a, record, "a", 1, true);
        assert_true(record_is_newer(next, record));
        assert_true(str_in(history_name(a, record), next->history.overruled));
        record = next;
    }
    assert_null(record->history.ancestors[HISTORY_ANCESTORS_MAX]);
    const struct cluster_record *twin = life_restored(a, life_record(a, 3), "b", 500, false);
    assert_true(history_compare(twin, first) < 0);
    assert_false(record_same_settings(twin, first));
}

enum side {
    FIRST, /* the history before any restore */
    BY_A,  /* restores of that one, in this order */
    FILE_BY_A,
    WRITTEN_BY_A, /* of the same file, and a user has written since */
    BY_C,
    FILE_BY_C,
    OTHER_FILE,
    FORCED,
    WITHOUT_A, /* with --gone */
    WITHOUT_B,
    AFTER_FORCE, /* a plain restore of FORCED */
    AFTER_GONE,  /* and of WITHOUT_A */
    BY_RELEASE,  /* 0.3 has restored WITHOUT_A, and has kept its members */
    OTHER_CLUSTER,
};

static struct cluster_record *record_of(struct arena *a, enum side side)
{
    if (side == AFTER_FORCE || side == AFTER_GONE) {
        return life_restored(a, record_of(a, side == AFTER_FORCE ? FORCED : WITHOUT_A), "c",
                             AGO(50), false);
    }
    static const char *const digests[OTHER_CLUSTER + 1] = {
        [FILE_BY_A] = "x", [WRITTEN_BY_A] = "x", [FILE_BY_C] = "x", [OTHER_FILE] = "y"};
    static const char *const gone[OTHER_CLUSTER + 1][2] = {
        [WITHOUT_A] = {"a"}, [WITHOUT_B] = {"b"}, [BY_RELEASE] = {"a"}};
    struct cluster_record *record = life_record(a, 3);
    const char *by = side < BY_C ? "a" : "c";
    if (side != FIRST) {
        history_begin(a, record,
                      &(struct history_start){by, by, AGO(100),
                                              side == FORCED || side == OTHER_CLUSTER, NULL,
                                              gone[side], digests[side], false});
    }
    record->history.unwritten &= side != WRITTEN_BY_A;
    record->epoch += side == BY_RELEASE;
    record->id = side == OTHER_CLUSTER ? "y" : "x";
    return record_copy(a, record);
}

enum peer { B_SILENT, B_SERVES, B_IDLE, B_HAS_WRITTEN };
enum verdict { STAYS, FOLLOWS, SPLIT };

/* The host a finds `theirs` at c's address. */
static const struct {
    const char *claim;
    enum side own, theirs;
    enum verdict verdict;
    enum peer peer;
    bool is_worker;
} choices[] = {
    {"a server that nobody has named stays", FIRST, BY_C, .verdict = SPLIT},
    {"also without a majority", FIRST, FILE_BY_C, SPLIT, .peer = B_IDLE},
    {"also if another was named", FIRST, WITHOUT_B, .verdict = SPLIT},
    {"one that was named follows", FIRST, WITHOUT_A, FOLLOWS, .peer = B_SERVES},
    {"but not out of a history that the restore has not seen", BY_A, WITHOUT_A, .verdict = SPLIT},
    {"a name counts for one restore", WITHOUT_A, AFTER_GONE, .verdict = SPLIT},
    {"also if a release makes the next", FIRST, BY_RELEASE, .verdict = SPLIT},
    {"--force takes a majority along", FIRST, FORCED, FOLLOWS, .peer = B_SERVES},
    {"and a later restore does not undo it", FIRST, AFTER_FORCE, .verdict = FOLLOWS},
    {"--force does not reach a history that it has not seen", BY_A, FORCED, .verdict = SPLIT},
    {"nobody goes back", BY_C, FIRST, .verdict = STAYS},
    {"another cluster does not count", FIRST, OTHER_CLUSTER, .verdict = STAYS},
    {"restores of one file converge", FILE_BY_A, FILE_BY_C, FOLLOWS, .peer = B_SERVES},
    {"in one direction", FILE_BY_C, FILE_BY_A, .verdict = STAYS},
    {"unless a user has written", WRITTEN_BY_A, FILE_BY_C, .verdict = SPLIT},
    {"which another server may know", FILE_BY_A, FILE_BY_C, SPLIT, .peer = B_HAS_WRITTEN},
    {"those of two files do not", FILE_BY_A, OTHER_FILE, .verdict = SPLIT},
    {"nor those of two stores", BY_A, BY_C, .verdict = SPLIT},
    {"a worker follows when its servers are gone", FIRST, BY_C, FOLLOWS, .is_worker = true},
    {"and stays while they serve", FIRST, BY_C, SPLIT, B_SERVES, true},
    {"but not against --force", FIRST, FORCED, FOLLOWS, B_SERVES, true},
    {"and never goes back", BY_C, FIRST, STAYS, .is_worker = true},
};

static struct server_probe peer_of(struct arena *a, enum peer peer,
                                   const struct cluster_record *own)
{
    struct server_report *report = NULL;
    const struct server_probe probe = life_answer(a, "b", own, &report);
    report->has_leader = peer == B_SERVES;
    report->record.history.unwritten &= peer != B_HAS_WRITTEN;
    return peer == B_SILENT ? life_silence(a, "b", CALL_SILENT) : probe;
}

static void a_server_gives_up_writes_only_on_the_operators_word(void **state)
{
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(choices); i++) {
        const struct cluster_record *own = record_of(a, choices[i].own);
        const struct server_probe probes[] = {
            peer_of(a, choices[i].peer, own),
            life_answer(a, "c", record_of(a, choices[i].theirs), NULL)};
        const struct history_view view = {own, choices[i].is_worker ? NULL : "a", probes, 2, NULL};
        const struct history_choice choice = history_choose(a, &view);
        enum verdict verdict = choice.moves ? FOLLOWS : choice.is_split ? SPLIT : STAYS;
        if (verdict != choices[i].verdict) {
            fail_msg("%s: %d", choices[i].claim, (int)verdict);
        }
    }
}

/* The recovery has taken a store with this position, and the named server a has `own`. */
static const struct store_position taken = {NULL, "0", .term = 4, .revision = 100, .digest = "x"};
static const struct {
    const char *claim;
    struct store_position own;
    enum verdict verdict;
} recoveries[] = {
    {"a server that has not read its store yet is stopped for that", {0}, FOLLOWS},
    {"one with the same writes follows", {.term = 4, .written = 100, .digest = "x"}, FOLLOWS},
    {"so does one with fewer", {.term = 4, .written = 90, .digest = "w"}, FOLLOWS},
    {"one with a later write stays", {.term = 4, .written = 101, .digest = "y"}, SPLIT},
    {"unless no quorum has had it", {.term = 3, .written = 101, .digest = "y"}, FOLLOWS},
    {"an election is no write", {.term = 5, .written = 90, .digest = "x"}, FOLLOWS},
    {"after it, a revision may hold another write",
     {.term = 5, .written = 99, .digest = "y"},
     SPLIT},
};

static enum verdict verdict_of(struct arena *a, const struct cluster_record *own,
                               struct service_note note, const struct cluster_record *theirs)
{
    const struct server_probe probe = life_answer(a, "c", theirs, NULL);
    note.history = history_name(a, own);
    return history_choose(a, &(struct history_view){own, "a", &probe, 1, &note}).moves ? FOLLOWS
                                                                                       : SPLIT;
}

static void a_named_server_keeps_the_writes_that_a_recovery_lacks(void **state)
{
    struct arena *a = *state;
    struct cluster_record *once = record_of(a, WITHOUT_A);
    history_take(once, taken);
    struct cluster_record *twice = record_copy(a, once);
    history_begin(a, twice, &(struct history_start){"d", "c", AGO(50), .gone = STRINGS("a")});
    const struct cluster_record *forced = life_restored(a, once, "c", AGO(50), true);
    for (size_t i = 0; i < ARRAY_LEN(recoveries); i++) {
        const struct cluster_record *own = record_of(a, FIRST);
        const struct service_note note = {.position = recoveries[i].own};
        if (verdict_of(a, own, note, once) != recoveries[i].verdict ||
            verdict_of(a, own, note, twice) != recoveries[i].verdict ||
            verdict_of(a, own, note, forced) != FOLLOWS) {
            fail_msg("%s", recoveries[i].claim);
        }
    }
}

static void a_restore_of_a_file_gives_up_only_earlier_writes(void **state)
{
    struct arena *a = *state;
    const struct cluster_record *own = record_of(a, FIRST);
    struct cluster_record *theirs = record_of(a, WITHOUT_A);
    theirs->history.digest = "x";
    assert_int_equal(verdict_of(a, own, (struct service_note){.written_s = AGO(120)}, theirs),
                     FOLLOWS);
    assert_int_equal(verdict_of(a, own, (struct service_note){.written_s = AGO(60)}, theirs),
                     SPLIT);
}

static void a_server_keeps_the_keys_that_a_restore_lacks(void **state)
{
    struct arena *a = *state;
    struct cluster_record *own = record_of(a, FIRST);
    struct cluster_record *theirs = record_of(a, FORCED);
    const struct service_note note = {0};
    own->rotation = (struct rotation_progress){.serial = 1, .parts = STRINGS("token-key")};
    assert_int_equal(verdict_of(a, own, note, theirs), FOLLOWS);
    own->rotation.finished = true;
    assert_int_equal(verdict_of(a, own, note, theirs), SPLIT);
    theirs->history.access_epoch = theirs->epoch;
    assert_int_equal(verdict_of(a, own, note, theirs), FOLLOWS);
    own->rotation.parts = STRINGS("encryption-key");
    assert_int_equal(verdict_of(a, own, note, record_of(a, FORCED)), FOLLOWS);
}

static void what_a_cluster_writes_by_itself_is_no_write(void **state)
{
    (void)state;
    STRINGS_EACH (key, STRINGS("/registry/leases/kube-node-lease/a", "/registry/minions/a",
                               "/other/events/default/x", "/pintle/cluster", "compact_rev_key")) {
        assert_false(history_counts_write(slice_str(*key)));
    }
    STRINGS_EACH (key,
                  STRINGS("/registry/secrets/events/x", "/registry/example.com/leases/x", "x")) {
        assert_true(history_counts_write(slice_str(*key)));
    }
}

static void a_note_counts_only_in_its_history(void **state)
{
    struct arena *a = *state;
    struct service_note note = service_note_for(a, NULL, record_of(a, FIRST));
    note.rejoins = true;
    assert_true(service_note_for(a, &note, record_of(a, FIRST)).rejoins);
    assert_false(service_note_for(a, &note, record_of(a, BY_A)).rejoins);
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_restore_by_an_earlier_release_has_a_name_of_its_own, a),
        cmocka_unit_test_prestate(a_history_is_later_than_its_ancestors_whatever_the_clock_says, a),
        cmocka_unit_test_prestate(a_server_gives_up_writes_only_on_the_operators_word, a),
        cmocka_unit_test_prestate(a_named_server_keeps_the_writes_that_a_recovery_lacks, a),
        cmocka_unit_test_prestate(a_restore_of_a_file_gives_up_only_earlier_writes, a),
        cmocka_unit_test_prestate(a_server_keeps_the_keys_that_a_restore_lacks, a),
        cmocka_unit_test(what_a_cluster_writes_by_itself_is_no_write),
        cmocka_unit_test_prestate(a_note_counts_only_in_its_history, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
