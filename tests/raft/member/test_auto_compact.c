/* test_auto_compact.c - etcd's schedules of compaction, by tables of times. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raft/member/auto_compact.h"

#define MIN_MS 60000u
#define HOUR_MS 3600000u
#define START_MS 12345u

/* The revision grows by one a minute, from 1000 at the start. */
static int64_t revision_at(uint64_t since_ms)
{
    return 1000 + (int64_t)(since_ms / MIN_MS);
}

struct row {
    const char *claim;
    struct auto_compact_config cfg;
    uint64_t until_ms;      /* of the walk, a step a second */
    uint64_t follows_until; /* before it this member does not lead */
    uint64_t fails_until;   /* before it compactions fail */
    struct { uint64_t at_ms; int64_t target; } expect[8]; /* proposals: when, up to where */
};

static const struct row rows[] = {
    {"periodic: the first after a whole retention, to the oldest sample, then every retention below an hour",
     {AUTO_COMPACT_PERIODIC, 10 * MIN_MS}, 40 * MIN_MS, 0, 0,
     {{10 * MIN_MS, 1000}, {20 * MIN_MS, 1009}, {30 * MIN_MS, 1019}, {40 * MIN_MS, 1029}}},
    {"periodic: a retention above an hour is waited for once, then it goes hourly",
     {AUTO_COMPACT_PERIODIC, 3 * HOUR_MS}, 5 * HOUR_MS + MIN_MS, 0, 0,
     {{3 * HOUR_MS, 1000}, {4 * HOUR_MS, 1054}, {5 * HOUR_MS, 1114}}},
    {"periodic: who does not lead samples and compacts nothing; who begins to lead goes at the next tick",
     {AUTO_COMPACT_PERIODIC, 10 * MIN_MS}, 26 * MIN_MS, 15 * MIN_MS, 0,
     {{15 * MIN_MS, 1004}, {25 * MIN_MS, 1014}}},
    {"periodic: a failure is tried again at the next tick",
     {AUTO_COMPACT_PERIODIC, 10 * MIN_MS}, 13 * MIN_MS, 0, 12 * MIN_MS,
     {{10 * MIN_MS, 1000}, {11 * MIN_MS, 1000}, {12 * MIN_MS, 1001}}},
    {"revision: looked at every five minutes, nothing as long as there is too little",
     {AUTO_COMPACT_REVISION, 1008}, 21 * MIN_MS, 0, 0,
     {{10 * MIN_MS, 2}, {15 * MIN_MS, 7}, {20 * MIN_MS, 12}}},
    {"revision: a follower's look is lost",
     {AUTO_COMPACT_REVISION, 100}, 11 * MIN_MS, 6 * MIN_MS, 0,
     {{10 * MIN_MS, 910}}},
    {"off: never", {AUTO_COMPACT_OFF, 0}, 3 * HOUR_MS, 0, 0, {{0, 0}}},
};

static void schedules(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const struct row *r = &rows[i];
        struct auto_compact a;
        size_t n = 0;
        auto_compact_init(&a, &r->cfg, START_MS, revision_at(0));
        for (uint64_t t = 0; t <= r->until_ms; t += 1000) {
            int64_t target = -1;
            if (!auto_compact_tick(&a, START_MS + t, revision_at(t), t >= r->follows_until, &target)) {
                continue;
            }
            if (n >= 8 || r->expect[n].at_ms != t || r->expect[n].target != target) {
                fail_msg("%s: compaction %zu at %llu ms to %lld", r->claim, n, (unsigned long long)t, (long long)target);
            }
            n++;
            auto_compact_done(&a, START_MS + t, target, t >= r->fails_until);
        }
        if (n < 8 && r->expect[n].target != 0) {
            fail_msg("%s: compaction %zu did not come", r->claim, n);
        }
        auto_compact_deinit(&a);
    }
}

static void unchanged_revision_is_left_alone(void **state)
{
    (void)state;
    const struct auto_compact_config kinds[] = {{AUTO_COMPACT_PERIODIC, 10 * MIN_MS}, {AUTO_COMPACT_REVISION, 10}};
    for (size_t i = 0; i < 2; i++) {
        struct auto_compact a;
        unsigned n = 0;
        auto_compact_init(&a, &kinds[i], 0, 500);
        for (uint64_t t = 0; t <= 3 * HOUR_MS; t += 1000) {
            int64_t target = 0;
            if (auto_compact_tick(&a, t, 500, true, &target)) {
                n++;
                auto_compact_done(&a, t, target, true);
            }
        }
        assert_int_equal(n, 1);
        auto_compact_deinit(&a);
    }
}

static void one_at_a_time(void **state)
{
    (void)state;
    struct auto_compact a;
    int64_t target = 0;
    auto_compact_init(&a, &(struct auto_compact_config){AUTO_COMPACT_REVISION, 1}, 0, 100);
    assert_true(auto_compact_tick(&a, AUTO_COMPACT_REVISION_MS, 100, true, &target));
    assert_false(auto_compact_tick(&a, 2 * AUTO_COMPACT_REVISION_MS, 200, true, &target)); /* the first has not ended */
    auto_compact_done(&a, 2 * AUTO_COMPACT_REVISION_MS, target, true);
    assert_true(auto_compact_tick(&a, 3 * AUTO_COMPACT_REVISION_MS, 200, true, &target));
    assert_int_equal(target, 199);
    auto_compact_deinit(&a);
}

static void memory_is_bounded(void **state)
{
    (void)state;
    struct auto_compact a;
    auto_compact_init(&a, &(struct auto_compact_config){AUTO_COMPACT_PERIODIC, INT64_MAX / 1000000}, 0, 1);
    assert_true(a.n_max <= AUTO_COMPACT_SAMPLES_MAX);
    auto_compact_deinit(&a);
    auto_compact_init(&a, &(struct auto_compact_config){AUTO_COMPACT_PERIODIC, 1}, 0, 1);
    for (uint64_t t = 1; t < 1000; t++) {
        int64_t target = 0;
        if (auto_compact_tick(&a, t, (int64_t)t, true, &target)) {
            auto_compact_done(&a, t, target, true);
        }
    }
    assert_true(a.cap <= 2);
    auto_compact_deinit(&a);
}

/* --- BOUNDED. The quota is 1,000,000 bytes, and the revision grows by 10 a minute from 0. --- */

#define PERCENT 10000

static const struct bounded_row {
    const char *claim;
    int64_t minutes, compacted;
    int64_t in_use_percent, growth_percent;
    enum bounded_reason reason;
    int64_t target;
    bool follows, is_removing;
    int64_t by_age_minute;
} bounded_rows[] = {
    {"young history stays", 480, -1, 10, 0, .reason = BOUNDED_NOT_DUE},
    {"history over eight hours goes", 500, -1, 10, 0, BOUNDED_BY_AGE, .target = 200},
    {"but not twice", 500, 200, 10, 0, .reason = BOUNDED_NOT_DUE},
    {"nor within the hour", 500, 100, 10, 0, BOUNDED_NOT_DUE, .by_age_minute = 501},
    {"nor by a follower", 500, -1, 10, 0, BOUNDED_NOT_DUE, .follows = true},
    {"a quiet store keeps all up to 75 %", 80, -1, 75, 0, .reason = BOUNDED_NOT_DUE},
    {"above that, an eighth goes", 80, -1, 76, 0, BOUNDED_BY_QUOTA, .target = 100},
    {"an eighth of what is left", 80, 400, 76, 0, BOUNDED_BY_QUOTA, .target = 450},
    {"also by a follower", 80, -1, 76, 0, BOUNDED_BY_QUOTA, 100, .follows = true},
    {"also within the hour", 560, 800, 76, 0, BOUNDED_BY_QUOTA, 1400, .by_age_minute = 600},
    {"growth counts", 80, -1, 70, 6, BOUNDED_BY_QUOTA, .target = 100},
    {"a busy store keeps all up to 60 %", 80, -1, 60, 40, .reason = BOUNDED_NOT_DUE},
    {"and no more", 80, -1, 61, 40, BOUNDED_BY_QUOTA, .target = 100},
    {"a step waits for the last one", 80, 100, 99, 0, BOUNDED_NOT_DUE, .is_removing = true},
    {"a step ends at five minutes", 80, 748, 99, 0, BOUNDED_BY_QUOTA, .target = 750},
    {"those stay even above the quota", 80, 750, 120, 0, .reason = BOUNDED_NOT_DUE},
    {"so does what has no sample that old", 4, -1, 120, 0, .reason = BOUNDED_NOT_DUE},
    {"a client has compacted further", 500, 5000, 99, 0, .reason = BOUNDED_NOT_DUE},
};

static void bounded_decisions(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(bounded_rows) / sizeof(bounded_rows[0]); i++) {
        const struct bounded_row *r = &bounded_rows[i];
        struct bounded_compact b = {.retention_ms = 8 * HOUR_MS,
                                    .by_age_at_ms = r->by_age_minute * MIN_MS};
        struct bounded_facts f = {.compact_revision = r->compacted,
                                  .in_use_bytes = r->in_use_percent * PERCENT,
                                  .quota_bytes = 100 * PERCENT,
                                  .leads = !r->follows,
                                  .is_removing = r->is_removing};
        for (int64_t minute = 0; minute <= r->minutes; minute++) {
            f.now_ms = minute * MIN_MS;
            f.revision = minute * 10;
            assert_true(bounded_compact_note(&b, &f));
        }
        b.growth_bytes = r->growth_percent * PERCENT;
        int64_t target = 0;
        enum bounded_reason reason = bounded_compact_due(&b, &f, &target);
        if (reason != r->reason || target != r->target) {
            fail_msg("%s: reason %d, target %lld", r->claim, reason, (long long)target);
        }
    }
}

static void bounded_samples_are_spaced_and_limited(void **state)
{
    (void)state;
    struct bounded_compact b = {0};
    struct bounded_facts f = {.revision = 1};
    assert_true(bounded_compact_note(&b, &f));
    f.now_ms = HOUR_MS;
    assert_false(bounded_compact_note(&b, &f)); /* the store is idle */
    for (; f.now_ms <= 24 * HOUR_MS; f.now_ms += 1000) {
        f.revision++;
        assert_int_equal(bounded_compact_note(&b, &f), f.now_ms % BOUNDED_SAMPLE_MS == 0);
    }
    assert_int_equal(b.n_samples, BOUNDED_SAMPLES_MAX);
    assert_true(b.samples[0].time_ms < 15 * HOUR_MS);
}

/* A model of the store, with 200 MB of live data and overwrites of 2 MB/s. A revision takes 1.5
 * times its size in pages. For one minute in three, a reader keeps freed pages from being reused. */
static void bounded_leaves_room_for_a_long_reader(void **state)
{
    (void)state;
    const int64_t live_bytes = 300000000, second_bytes = 3000000, quota_bytes = INT64_C(2) << 30;
    struct bounded_compact b = {.retention_ms = 8 * HOUR_MS};
    struct bounded_facts f = {.quota_bytes = quota_bytes};
    int64_t pinned_bytes = 0;
    for (int64_t s = 1; s <= 40 * 60; s++) {
        f.now_ms = s * 1000;
        f.revision = s;
        f.in_use_bytes = live_bytes + (f.revision - f.compact_revision) * second_bytes;
        pinned_bytes = s % 180 < 60 ? pinned_bytes : 0;
        assert_true(f.in_use_bytes + pinned_bytes < quota_bytes / 100 * 80);
        (void)bounded_compact_note(&b, &f);
        int64_t target = 0;
        if (bounded_compact_due(&b, &f, &target) != BOUNDED_NOT_DUE) {
            assert_true(s - target >= 300);
            pinned_bytes += (target - f.compact_revision) * second_bytes;
            f.compact_revision = target;
        }
    }
    for (int i = 0; i < 2; i++) { /* the writes have ended */
        f.now_ms += BOUNDED_FLOOR_MS;
        (void)bounded_compact_note(&b, &f);
    }
    assert_int_equal(b.growth_bytes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(schedules),
        cmocka_unit_test(unchanged_revision_is_left_alone),
        cmocka_unit_test(one_at_a_time),
        cmocka_unit_test(memory_is_bounded),
        cmocka_unit_test(bounded_decisions),
        cmocka_unit_test(bounded_samples_are_spaced_and_limited),
        cmocka_unit_test(bounded_leaves_room_for_a_long_reader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
