/* test_digest.c - digests, their verdicts, and the resync of the buckets that differ. */
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "engine/digest.h"
#include "engine/resync.h"
#include "engine_fixture.h"

/* A member is a string with one letter for each revision's record. '+' in front marks a learner,
 * '!' a later compaction. The first member judges. */
static const struct {
    const char *claim;
    const char *members[6];
    enum digest_verdict verdict;
    uint64_t other;
} verdicts[] = {
    {"a sole member is a majority", {"ab"}, DIGEST_MAJORITY, 0},
    {"members at different revisions agree", {"abc", "ab", "a"}, DIGEST_MAJORITY, 0},
    {"the majority names the member that differs", {"abc", "abc", "ax"}, DIGEST_MAJORITY, 3},
    {"one against two is a minority", {"axc", "ab", "abcd"}, DIGEST_MINORITY, 2},
    {"a silent member leaves it open", {"ax", "ab", ""}, DIGEST_UNDECIDED, 2},
    {"a lagging member leaves it open", {"ax", "ab", "a"}, DIGEST_UNDECIDED, 2},
    {"another compaction is not compared", {"ax", "!ab", "!ab"}, DIGEST_UNDECIDED, 0},
    {"three states are a split", {"ax", "ay", "az"}, DIGEST_SPLIT, 3},
    {"two against two are a split", {"x", "x", "y", "y"}, DIGEST_SPLIT, 4},
    {"two of five are a minority", {"x", "x", "y", "y", "y"}, DIGEST_MINORITY, 3},
    {"two of five are no majority", {"x", "y", "y", "", ""}, DIGEST_UNDECIDED, 3},
    {"learners do not outvote a voter", {"x", "+y", "+y"}, DIGEST_MAJORITY, 3},
    {"a learner yields to a voter", {"+x", "y"}, DIGEST_MINORITY, 2},
};

static void only_a_majority_of_voters_decides(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(verdicts); i++) {
        struct digest_ballot ballots[5];
        size_t n = 0;
        for (; verdicts[i].members[n] != NULL; n++) {
            const char *text = verdicts[i].members[n];
            struct digest_history h = {.appended.compacted = text[0] == '!'};
            for (const char *c = text + strspn(text, "+!"); *c != '\0'; c++) {
                digest_add(&h, h.last.revision + 1, (uint64_t)*c);
            }
            ballots[n] =
                (struct digest_ballot){n + 1, text[0] != '+', h.appended, .lacks_tables = true};
        }
        struct digest_judgement j = digest_judge(ballots, n, 0);
        if (j.verdict != verdicts[i].verdict || j.other != verdicts[i].other) {
            fail_msg("%s: verdict %d, other %d", verdicts[i].claim, j.verdict, (int)j.other);
        }
    }
}

/* A member is its keys and its tables, each with one letter for a change, or NULL if it keeps no
 * digest of its tables. The first member judges. */
static const struct {
    const char *claim;
    const char *members[4][2];
    enum digest_verdict verdict;
    uint64_t other;
} combined[] = {
    {"both agree", {{"a", "ab"}, {"a", "abc"}, {"a", "a"}}, DIGEST_MAJORITY, 0},
    {"the tables alone outvote", {{"a", "x"}, {"a", "y"}, {"a", "y"}}, DIGEST_MINORITY, 2},
    {"the majority names the other", {{"a", "y"}, {"a", "y"}, {"a", "x"}}, DIGEST_MAJORITY, 3},
    {"a silent member leaves it open", {{"a", "x"}, {"a", "y"}, {"", ""}}, DIGEST_UNDECIDED, 0},
    {"split tables stop no writes", {{"a", "x"}, {"a", "y"}, {"a", "z"}}, DIGEST_MAJORITY, 0},
    {"nor do those of two voters", {{"a", "x"}, {"a", "y"}}, DIGEST_MAJORITY, 0},
    {"split keys are not repaired", {{"a", "x"}, {"b", "y"}, {"c", "y"}}, DIGEST_SPLIT, 3},
    {"an older member suspends it", {{"a", "x"}, {"a", "y"}, {"a", NULL}}, DIGEST_MAJORITY, 0},
    {"the source has sound keys", {{"a", "x"}, {"b", "y"}, {"a", "y"}}, DIGEST_MINORITY, 3},
    {"the source has sound tables", {{"b", "y"}, {"a", "x"}, {"a", "y"}}, DIGEST_MINORITY, 3},
};

static struct digest digest_of(const char *changes)
{
    struct digest_history h = {0};
    for (const char *c = changes; c != NULL && *c != '\0'; c++) {
        digest_add(&h, h.last.revision + 1, (uint64_t)*c);
    }
    return h.appended;
}

static void keys_and_tables_give_one_verdict(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(combined); i++) {
        struct digest_ballot ballots[3];
        size_t n = 0;
        for (; combined[i].members[n][0] != NULL; n++) {
            const char *const *m = combined[i].members[n];
            ballots[n] =
                (struct digest_ballot){n + 1, true, digest_of(m[0]), digest_of(m[1]), m[1] == NULL};
        }
        struct digest_judgement j = digest_judge(ballots, n, 0);
        if (j.verdict != combined[i].verdict || j.other != combined[i].other) {
            fail_msg("%s: verdict %d, other %d", combined[i].claim, j.verdict, (int)j.other);
        }
    }
}

static void the_sum_of_leases_ignores_what_members_may_differ_in(void **state)
{
    (void)state;
    struct lease_table *granted = lease_table_create(1);
    struct lease_table *restored = lease_table_create(LEASE_MINIMUM_MAX_S);
    int64_t ttl_s = 0;
    assert_int_equal(lease_grant(granted, 1, 5, 0, &ttl_s), OK);
    assert_int_equal(lease_grant(granted, 2, 600, 0, &ttl_s), OK);
    lease_checkpoint(granted, 2, 300, 0);
    lease_restore(restored, 2, 600, 20);
    assert_int_not_equal(lease_sum(granted), lease_sum(restored));
    lease_restore(restored, 1, 8, 0);
    assert_int_equal(lease_sum(granted), lease_sum(restored));
    assert_int_equal(lease_revoke(restored, 2), OK);
    lease_restore(restored, 2, 601, 0);
    assert_int_not_equal(lease_sum(granted), lease_sum(restored));
    lease_table_destroy(&granted);
    lease_table_destroy(&restored);
}

static struct digest_judgement compare(struct engine *a, struct engine *b)
{
    struct digest_ballot ballots[] = {{.member = 1, .votes = true}, {.member = 2, .votes = true}};
    struct bytes wire = {0};
    engine_digest(b, &ballots[0].digest);
    digest_encode(&ballots[0].digest, &wire);
    engine_tables_digest(b, &ballots[0].tables);
    digest_encode(&ballots[0].tables, &wire);
    assert_int_equal(digest_decode(bytes_slice(&wire), &ballots[1]), OK);
    bytes_deinit(&wire);
    engine_digest(a, &ballots[0].digest);
    engine_tables_digest(a, &ballots[0].tables);
    return digest_judge(ballots, 2, 0);
}

static void apply_drawn(struct fixture *f, unsigned drawn)
{
    char key[16];
    (void)snprintf(key, sizeof(key), "k%u", drawn / 100 % 20);
    if (drawn % 100 < 3) {
        (void)fixture_compact(f, engine_revision(f->e) - drawn / 100 % 4);
    } else if (drawn % 100 < 8) {
        (void)fixture_grant(f, 1 + drawn / 100 % 20, drawn % 300);
    } else if (drawn % 100 < 12) {
        (void)fixture_revoke(f, 1 + drawn / 100 % 20);
    } else if (drawn % 100 < 30) {
        (void)fixture_delete(f, key, drawn % 5 == 0 ? "*" : "");
    } else {
        (void)fixture_put(f, key, "value");
    }
}

static void commits_compactions_and_crashes_never_make_a_difference(void **state)
{
    (void)state;
    struct fixture f[2];
    unsigned seed = 1;
    unsigned n_agreed = 0;
    for (unsigned i = 0; i < 2; i++) {
        fixture_init(&f[i], ON_MEMORY);
        f[i].batch_limit = 5 + 10 * i;
    }
    for (unsigned step = 0; step < 5000; step++) {
        unsigned drawn = (unsigned)rand_r(&seed);
        for (unsigned i = 0; i < 2; i++) {
            apply_drawn(&f[i], drawn);
            int chance = rand_r(&seed) % 100;
            if (chance < 2) {
                fixture_crash(&f[i], false);
            } else if (chance < 50) {
                fixture_flush(&f[i]);
                (void)engine_step(f[i].e);
            }
        }
        struct digest_judgement j = compare(f[0].e, f[1].e);
        assert_int_equal(j.other, 0);
        assert_int_equal(j.tables.verdict, DIGEST_MAJORITY);
        n_agreed += j.verdict == DIGEST_MAJORITY;
    }
    assert_true(n_agreed > 2500);
    fixture_deinit(&f[0]);
    fixture_deinit(&f[1]);
}

enum mishap { NO_MISHAP, SOURCE_COMPACTS, ANSWER_ROTS, OWN_STORE_STALLS };

struct pairing {
    struct fixture own, source;
    enum mishap mishap;
};

static enum err ask_source(void *arg, struct slice question, struct bytes *answer,
                           struct err_ctx *ec)
{
    struct pairing *p = arg;
    enum err e = engine_resync_answer(p->source.e, question, answer, ec);
    answer->data[0] ^= p->mishap == ANSWER_ROTS;
    if (p->mishap == SOURCE_COMPACTS) {
        (void)fixture_compact(&p->source, engine_revision(p->source.e));
    }
    (void)fixture_put(&p->source, "k7", "written meanwhile");
    fixture_settle(&p->source);
    return e;
}

static bool let_own_store_commit(void *arg)
{
    struct pairing *p = arg;
    fixture_flush(&p->own);
    return p->mishap != OWN_STORE_STALLS;
}

/* The members differ in one of the four long records of one key. */
static void fill(struct fixture *f, char odd)
{
    char *long_value = xcalloc(1, RESYNC_ANSWER_BYTES);
    fixture_init(f, ON_MEMORY);
    assert_int_equal(fixture_grant(f, odd, 100), OK);
    for (unsigned i = 0; i < 80; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%u", i % 20);
        memset(long_value, i == 27 ? odd : 'v', RESYNC_ANSWER_BYTES / 2);
        (void)fixture_put(f, key, i % 20 == 7 ? long_value : "v");
    }
    free(long_value);
}

static void a_resync_gives_the_sources_store_or_fails(void **state)
{
    (void)state;
    static const enum err expected[] = {OK, ERR_BUSY, ERR_INVALID, ERR_TIMEOUT};
    for (unsigned i = 0; i < ARRAY_LEN(expected); i++) {
        struct pairing p = {.mishap = (enum mishap)i};
        uint32_t hashes[2];
        int64_t revision;
        fill(&p.own, 'a');
        fill(&p.source, 'b');
        fixture_flush(&p.source);
        assert_int_equal(engine_hash(p.source.e, &hashes[0], &revision, NULL), OK);
        struct engine_config cfg = {.backend = backend_mem_create(), .quota_bytes = INT64_MAX};
        struct resync r = {.ask = ask_source, .wait = let_own_store_commit, .arg = &p};
        assert_int_equal(engine_resync(p.own.e, &r, cfg.backend, NULL), expected[i]);
        if (expected[i] == OK) {
            struct engine *copy = NULL;
            assert_int_equal(r.n_buckets, 1);
            assert_int_equal(r.n_records, 4);
            assert_int_equal(p.own.stored_index, 0); /* the log is held */
            assert_int_equal(engine_open(&cfg, &copy, NULL), OK);
            assert_int_equal(engine_hash(copy, &hashes[1], &revision, NULL), OK);
            assert_int_equal(hashes[0], hashes[1]);
            assert_int_equal(compare(p.own.e, p.source.e).verdict, DIGEST_SPLIT);
            assert_int_equal(compare(p.own.e, p.source.e).tables.verdict, DIGEST_SPLIT);
            assert_int_equal(compare(copy, p.source.e).tables.verdict, DIGEST_MAJORITY);
            assert_int_equal(compare(copy, p.source.e).verdict, DIGEST_MAJORITY);
            engine_close(&copy);
        } else {
            cfg.backend->ops->close(&cfg.backend);
        }
        fixture_deinit(&p.own);
        fixture_deinit(&p.source);
    }
}

static void older_revisions_are_remembered_ever_more_sparsely(void **state)
{
    (void)state;
    const int64_t last = 70000;
    struct digest_history h = {.appended.compacted = 3};
    for (int64_t revision = 1; revision <= last; revision++) {
        digest_add(&h, revision, 2);
    }
    struct bytes wire = {0};
    struct digest_ballot b = {0};
    digest_encode(&h.appended, &wire);
    assert_int_equal(digest_decode(slice_of(wire.data, wire.len - 1), &b), ERR_INVALID);
    assert_int_equal(digest_decode(bytes_slice(&wire), &b), OK);
    assert_true(b.lacks_tables);
    const struct digest d = b.digest;
    assert_int_equal(d.compacted, 3);
    for (int64_t level = 0, stride = 1; level < DIGEST_LEVELS; level++, stride *= 16) {
        for (int64_t n = last / stride; n > 0 && n > last / stride - DIGEST_LEVEL_POINTS; n--) {
            struct digest_point p = d.points[level * DIGEST_LEVEL_POINTS + n % DIGEST_LEVEL_POINTS];
            assert_int_equal(p.revision, n * stride);
            assert_int_equal(p.sum, 2 * n * stride);
        }
    }
    bytes_deinit(&wire);
}

static void a_store_has_a_digest_at_its_compact_revision(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    (void)fixture_put(&f, "k", "old");
    assert_int_equal(fixture_compact(&f, fixture_put(&f, "k", "new")), OK);
    fixture_settle(&f);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(compare(f.e, f.e).revision, 3);
        fixture_reopen(&f);
    }
    fixture_deinit(&f);
}

struct forgery {
    struct engine *source;
    bool of_summary;
    struct slice added; /* to the answer; without data, the answer is empty instead */
};

static enum err forge(void *arg, struct slice question, struct bytes *answer, struct err_ctx *ec)
{
    const struct forgery *f = arg;
    assert_int_equal(engine_resync_answer(f->source, question, answer, ec), OK);
    if (f->of_summary == (question.len == 0)) {
        answer->len = f->added.data == NULL ? 0 : answer->len - sizeof(uint64_t);
        bytes_add(answer, f->added.data, f->added.len);
        uint64_t hash = htobe64(hash64(answer->data, answer->len));
        bytes_add(answer, &hash, sizeof(hash));
    }
    return OK;
}

static void malformed_messages_of_a_resync_are_refused(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    (void)fixture_put(&f, "k", "v");
    fixture_flush(&f);
    uint8_t question[sizeof(int64_t) + RESYNC_BUCKETS];
    struct bytes all = {0};
    memset(question, 1, sizeof(question));
    assert_int_equal(engine_resync_answer(f.e, slice_of(question, 9), &all, NULL), ERR_INVALID);
    bytes_reset(&all);
    assert_int_equal(engine_resync_answer(f.e, slice_of(question, sizeof(question)), &all, NULL),
                     OK);
    const struct slice record = slice_of(all.data, all.len - sizeof(uint64_t));
    struct forgery forgeries[] = {
        {f.e, true, {0}},
        {f.e, true, slice_str("\n\1k")},           /* a key without a value */
        {f.e, true, slice_str("\x62\1k\x62\1v")},  /* the bucket behind the last */
        {f.e, true, record},                       /* a record among the rows */
        {f.e, false, slice_str("\x32\1k\x32\1v")}, /* no record */
        {f.e, false, record},                      /* the same record again and again */
    };
    for (size_t i = 0; i < ARRAY_LEN(forgeries); i++) {
        struct backend *to = backend_mem_create();
        struct resync r = {.ask = forge, .arg = &forgeries[i]};
        assert_int_equal(engine_resync(f.e, &r, to, NULL), ERR_INVALID);
        to->ops->close(&to);
    }
    bytes_deinit(&all);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_majority_of_voters_decides),
        cmocka_unit_test(keys_and_tables_give_one_verdict),
        cmocka_unit_test(the_sum_of_leases_ignores_what_members_may_differ_in),
        cmocka_unit_test(commits_compactions_and_crashes_never_make_a_difference),
        cmocka_unit_test(a_resync_gives_the_sources_store_or_fails),
        cmocka_unit_test(older_revisions_are_remembered_ever_more_sparsely),
        cmocka_unit_test(a_store_has_a_digest_at_its_compact_revision),
        cmocka_unit_test(malformed_messages_of_a_resync_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
