/* test_chain.c - names, chains and the retention on random buckets, against a plain model. */
#include <ctype.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/assert.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/expiry.h"
#include "tests/recovery/offsite/draw.h"

#define SEEDS 3000u
#define OBJECTS_MAX 48u
#define INDEX_MAX 60u
#define CHECK(condition)                                                                           \
    if (!(condition)) {                                                                            \
        fail_msg("PINTLE_SEED=%" PRIu64 ": %s", seed, #condition);                                 \
    }

/* Each entry is one revision and one second. */
static struct offsite_set random_bucket(uint64_t seed, struct offsite_object *objects)
{
    size_t n = 1 + draw(&seed, OBJECTS_MAX);
    for (size_t i = 0; i < n; i++) {
        struct offsite_object *o = &objects[i];
        *o = (struct offsite_object){.kind = draw(&seed, 4) == 0 ? OFFSITE_SNAPSHOT : OFFSITE_PIECE,
                                     .index = 1 + draw(&seed, INDEX_MAX),
                                     .member = offsite_tag(i, 1, true)};
        o->revision = (int64_t)o->index;
        o->time_ms = o->index * 1000;
        if (o->kind == OFFSITE_PIECE) {
            o->first = o->index - draw(&seed, o->index < 12 ? o->index : 12);
        } else {
            o->due_s = draw(&seed, 3) == 0 ? 0 : (int64_t)(1 + o->index / 8);
        }
    }
    qsort(objects, n, sizeof(*objects), offsite_compare);
    return (struct offsite_set){objects, n};
}

/* A bit for each index that some chain reaches. */
static uint64_t restorable(struct offsite_set set)
{
    uint64_t bits = 0;
    for (uint64_t index = 1; index <= INDEX_MAX; index++) {
        bool follows = (bits >> (index - 1) & 1) != 0;
        for (const struct offsite_object *o = set.objects; o < set.objects + set.n; o++) {
            bool has = o->kind == OFFSITE_SNAPSHOT
                           ? o->index == index
                           : follows && o->first <= index && index <= o->index;
            bits |= (uint64_t)(has && !o->is_spoiled) << index;
        }
    }
    return bits;
}

static uint64_t highest(uint64_t bits)
{
    return bits == 0 ? 0 : 63 - (uint64_t)__builtin_clzll(bits);
}

static void the_chosen_chain_reaches_whatever_any_chain_does(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        struct offsite_object objects[OBJECTS_MAX];
        struct offsite_set set = random_bucket(seed, objects);
        uint64_t random = ~seed;
        for (size_t i = 0; i < set.n; i++) {
            objects[i].is_spoiled = draw(&random, 8) == 0;
        }
        uint64_t bits = restorable(set);
        for (uint64_t index = 1; index <= INDEX_MAX; index++) {
            const struct offsite_object *base =
                chain_base(set, (struct chain_target){(int64_t)index, UINT64_MAX});
            CHECK(base == chain_base(set, (struct chain_target){INT64_MAX, index}));
            CHECK(base == NULL || base->index <= index);
            bool reaches = base != NULL && chain_end(set, base)->index >= index;
            CHECK(reaches == ((bits >> index & 1) != 0));
            const struct offsite_object *beyond = chain_beyond(set, index);
            CHECK(beyond != NULL ? beyond->index > index : highest(bits) <= index);
        }
    }
}

static void the_span_is_restorable_and_folding_changes_nothing(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        struct offsite_object objects[OBJECTS_MAX];
        struct offsite_set set = random_bucket(seed, objects);
        uint64_t random = ~seed;
        for (size_t i = 0; i < set.n; i++) {
            objects[i].is_spoiled = draw(&random, 8) == 0;
        }
        uint64_t bits = restorable(set);
        set.n = chain_fold(set);
        CHECK(restorable(set) == bits);
        struct offsite_coverage c = chain_coverage(set, 0, INT64_MAX);
        CHECK((uint64_t)c.to.revision == highest(bits));
        uint64_t span = (UINT64_C(2) << c.to.revision) - (UINT64_C(1) << c.from.revision);
        CHECK(bits == 0 || (bits & span) == span);
        CHECK((bits & ~span) == 0 || (c.n_holes > 0 && c.n_earlier > 0));
    }
}

/* A member reports from merged pieces, but a restore goes by each one. The clocks are up to two
 * seconds apart, and in some buckets go back once. */
static void merged_pieces_show_no_time_that_the_single_ones_lack(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        struct offsite_object objects[OBJECTS_MAX];
        struct offsite_set set = random_bucket(seed, objects);
        uint64_t random = ~seed;
        uint64_t jump_index = draw(&random, 2 * (uint64_t)INDEX_MAX);
        for (struct offsite_object *o = objects; o < objects + set.n; o++) {
            o->member = offsite_tag(0, 1, draw(&random, 4) != 0);
            o->time_ms = 3 * o->time_ms + draw(&random, 2000) + (o->index < jump_index ? 40000 : 0);
        }
        qsort(objects, set.n, sizeof(*objects), offsite_compare);
        struct restorable r = {0};
        CHECK(chain_prove(set, (struct chain_reader){0}, &r, NULL) == OK);
        set.n = chain_fold(set);
        struct offsite_coverage c = chain_coverage(set, 0, INT64_MAX);
        bool is_proven = c.to.time_ms == 0;
        for (const struct time_span *s = r.proof.spans; s < r.proof.spans + r.proof.n_spans; s++) {
            is_proven |= s->from_ms <= c.from.time_ms && c.to.time_ms <= s->to_ms;
        }
        time_proof_deinit(&r.proof);
        CHECK(is_proven);
    }
}

/* The snapshots that the count alone keeps. */
static void mark_by_count(struct offsite_set set, uint64_t keep, bool *stays)
{
    size_t n = chain_count_snapshots(set);
    uint64_t n_seen[2] = {0}; /* others, scheduled ones */
    int64_t due_s = 0;
    for (size_t i = n; i-- > 0;) {
        bool is_scheduled = set.objects[i].due_s != 0 && set.objects[i].due_s != due_s;
        stays[i] = keep == 0 || n - i <= 2 || (n_seen[1] < keep && n_seen[is_scheduled] < keep);
        if (is_scheduled) {
            due_s = set.objects[i].due_s;
        }
        n_seen[is_scheduled]++;
    }
}

static void the_retention_keeps_its_span_and_all_that_its_count_keeps(void **state)
{
    (void)state;
    size_t n_removed = 0;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        struct offsite_object objects[OBJECTS_MAX];
        struct offsite_set set = random_bucket(seed, objects);
        uint64_t random = ~seed;
        struct policy policy = {.count = draw(&random, 4)};
        policy.span_s = draw(&random, 30);
        bool stays[OBJECTS_MAX] = {0};
        bool stayed[OBJECTS_MAX] = {0};
        uint64_t base = expiry_mark(set, &policy, 0, stays);
        mark_by_count(set, policy.count, stayed);
        uint64_t bits = restorable(set);
        for (size_t i = 0; i < set.n; i++) {
            struct offsite_object *o = &objects[i];
            CHECK(!stayed[i] || (stays[i] && o->index >= base));
            o->is_spoiled = o->kind == OFFSITE_PIECE ? o->index < base : !stays[i];
            n_removed += o->is_spoiled ? 1 : 0;
        }
        uint64_t lost = bits & ~restorable(set);
        CHECK(lost == 0 || (highest(lost) < base && base + policy.span_s <= highest(bits)));
    }
    assert_true(n_removed > SEEDS);
}

/* A letter is a snapshot, oldest first, and a capital stays. The log is whole. */
static void snapshots_expire_by_age_and_not_by_events(void **state)
{
    (void)state;
    const int64_t day_s = POLICY_DAY_S;
    const struct {
        const char *name;
        uint64_t count, span_days, days;
        /* s: scheduled, 12 hours later; c: that, but cut; x: extra; r: requested; j: scheduled by a
         * clock that jumped a year; b: scheduled, and the bucket's clock jumped a year */
        const char *snapshots;
    } rows[] = {
        {"a count keeps that many", 3, 1, 0, "sssSSS"},
        {"extras push out no scheduled one", 2, 0, 0, "sSSxxXXX"},
        {"requested ones stay with their log", 1, 0, 0, "srSRRRR"},
        {"a span is thinned to one a day", 2, 3, 0, "sssSSsSsSS"},
        {"daily ones outlast the span", 2, 0, 4, "ssSsSsSsSS"},
        {"a member's clock removes nothing", 2, 2, 0, "SsSsSJJ"},
        {"the bucket's clock removes nothing", 2, 2, 0, "SsSBB"},
        {"cut ones do not count", 2, 0, 0, "csSSCCC"},
    };
    for (size_t r = 0; r < ARRAY_LEN(rows); r++) {
        struct offsite_object objects[OBJECTS_MAX];
        struct offsite_object o = {.due_s = day_s / 2, .stored_s = day_s / 2};
        size_t n = strlen(rows[r].snapshots);
        for (size_t i = 0; i < n; i++) {
            int kind = tolower(rows[r].snapshots[i]);
            int64_t step_s = strchr("scb", kind) != NULL ? day_s / 2 : 0;
            o.due_s += kind == 'j' ? 365 * day_s : step_s;
            o.stored_s += kind == 'b' ? 365 * day_s : step_s;
            o.time_ms = (uint64_t)o.due_s * 1000;
            o.index++;
            o.member = offsite_tag(1, 1, kind != 'r');
            o.is_spoiled = kind == 'c';
            objects[i] = o;
        }
        objects[n] = (struct offsite_object){.kind = OFFSITE_PIECE, .first = 1, .index = n};
        const struct policy policy = {.count = rows[r].count,
                                      .span_s = rows[r].span_days * POLICY_DAY_S,
                                      .days = rows[r].days};
        bool stays[OBJECTS_MAX] = {0};
        (void)expiry_mark((struct offsite_set){objects, n + 1}, &policy, 0, stays);
        for (size_t i = 0; i < n; i++) {
            if (stays[i] != (isupper(rows[r].snapshots[i]) != 0)) {
                fail_msg("%s: snapshot %zu", rows[r].name, i);
            }
        }
    }
}

static void names_are_read_back_and_sort_by_index(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        uint64_t random = seed;
        struct offsite_object o = {
            .history = {draw(&random, UINT64_MAX), (uint32_t)draw(&random, 3)},
            .kind = draw(&random, 2) == 0 ? OFFSITE_PIECE : OFFSITE_SNAPSHOT,
            .index = 1 + (draw(&random, INT64_MAX) >> draw(&random, 63)),
            .revision = (int64_t)draw(&random, INT64_MAX),
            .time_ms = draw(&random, UINT64_C(1) << 47),
            .mark = draw(&random, UINT64_MAX),
            .due_s = (int64_t)draw(&random, INT64_MAX),
            .member = draw(&random, UINT64_MAX),
            .sum = (uint32_t)draw(&random, UINT32_MAX),
            .keys = (uint32_t)(draw(&random, 2) * draw(&random, UINT32_MAX))};
        o.first = 1 + draw(&random, o.index);
        struct offsite_name name = offsite_name_of(&o);
        struct offsite_object read;
        CHECK(offsite_name_parse(name.text, &read) && offsite_compare(&o, &read) == 0);
        CHECK(strcmp(name.text, offsite_name_after(o.history, o.kind, o.index).text) < 0);
        CHECK(strcmp(name.text, offsite_name_after(o.history, o.kind, o.index - 1).text) > 0);
        name.text[draw(&random, strlen(name.text))] = '_';
        CHECK(!offsite_name_parse(name.text, &read));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_chosen_chain_reaches_whatever_any_chain_does),
        cmocka_unit_test(the_span_is_restorable_and_folding_changes_nothing),
        cmocka_unit_test(merged_pieces_show_no_time_that_the_single_ones_lack),
        cmocka_unit_test(the_retention_keeps_its_span_and_all_that_its_count_keeps),
        cmocka_unit_test(snapshots_expire_by_age_and_not_by_events),
        cmocka_unit_test(names_are_read_back_and_sort_by_index),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
