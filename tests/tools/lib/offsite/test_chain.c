/* test_chain.c - names, chains and the retention on random buckets, against a plain model. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/assert.h"
#include "tests/tools/lib/offsite/draw.h"
#include "tools/lib/offsite/chain.h"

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
                                     .member = i};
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
            CHECK(base == chain_base(set, (struct chain_target){INT64_MAX, index * 1000}));
            CHECK(base == NULL || base->index <= index);
            bool reaches = base != NULL && chain_end(set, base)->index >= index;
            CHECK(reaches == ((bits >> index & 1) != 0));
            const struct offsite_object *beyond = chain_beyond(set, index);
            CHECK(beyond != NULL ? beyond->index > index : highest(bits) <= index);
        }
    }
}

static void progress_is_never_overstated(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        struct offsite_object objects[OBJECTS_MAX];
        struct offsite_set set = random_bucket(seed, objects);
        struct chain_progress sorted = {0};
        struct chain_progress shuffled = {0};
        uint64_t random = ~seed;
        for (size_t i = 0; i < set.n; i++) {
            chain_note(&sorted, &objects[i]);
            chain_note(&shuffled, &objects[draw(&random, set.n)]);
        }
        uint64_t bits = restorable(set) | 1;
        CHECK((bits >> sorted.safe & 1) != 0);
        CHECK((bits >> shuffled.safe & 1) != 0);
    }
}

static size_t without_expired(struct offsite_set set, uint64_t keep, size_t n_removed_max,
                              struct offsite_object *out)
{
    bool is_expired[OBJECTS_MAX];
    uint64_t needless = chain_expire(set, keep, is_expired);
    size_t n = 0;
    for (size_t i = 0; i < set.n; i++) {
        const struct offsite_object *o = &set.objects[i];
        bool goes = o->kind == OFFSITE_PIECE ? o->index <= needless : is_expired[i];
        if (!goes || i - n >= n_removed_max) {
            out[n++] = *o;
        }
    }
    return n;
}

static size_t count_snapshots(struct offsite_set set)
{
    size_t n = 0;
    while (n < set.n && set.objects[n].kind == OFFSITE_SNAPSHOT) {
        n++;
    }
    return n;
}

static void the_retention_keeps_the_last_chain_even_if_interrupted(void **state)
{
    (void)state;
    size_t n_removed = 0;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        struct offsite_object objects[OBJECTS_MAX];
        struct offsite_object kept[OBJECTS_MAX];
        struct offsite_set set = random_bucket(seed, objects);
        uint64_t random = ~seed;
        uint64_t keep = draw(&random, 4);
        size_t n_max = draw(&random, 2) == 0 ? SIZE_MAX : draw(&random, set.n);
        struct offsite_set left = {kept, without_expired(set, keep, n_max, kept)};
        n_removed += set.n - left.n;
        CHECK(keep > 0 || left.n == set.n);
        CHECK(highest(restorable(left)) == highest(restorable(set)));
        size_t n = count_snapshots(left);
        CHECK(n >= CHAIN_SNAPSHOTS_MIN || n == count_snapshots(set));
        CHECK(keep == 0 || n_max != SIZE_MAX || n <= 2 * keep + 1);
        for (size_t i = 0; i < n; i++) {
            CHECK(chain_end(left, &kept[i])->index == chain_end(set, &kept[i])->index);
        }
    }
    assert_true(n_removed > SEEDS);
}

static void copies_and_extras_push_out_no_scheduled_snapshot(void **state)
{
    (void)state;
    const int64_t dues_s[] = {10, 20, 0, 30, 30, 30, 0, 0};
    const bool expected[] = {true, false, true, true, true, false, false, false};
    struct offsite_object objects[ARRAY_LEN(dues_s)];
    for (size_t i = 0; i < ARRAY_LEN(dues_s); i++) {
        objects[i] = (struct offsite_object){.index = i + 1, .due_s = dues_s[i]};
    }
    bool is_expired[ARRAY_LEN(dues_s)];
    struct offsite_set set = {objects, ARRAY_LEN(objects)};
    assert_int_equal(chain_expire(set, 2, is_expired), 2);
    assert_memory_equal(is_expired, expected, sizeof(expected));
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
        cmocka_unit_test(progress_is_never_overstated),
        cmocka_unit_test(the_retention_keeps_the_last_chain_even_if_interrupted),
        cmocka_unit_test(copies_and_extras_push_out_no_scheduled_snapshot),
        cmocka_unit_test(names_are_read_back_and_sort_by_index),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
