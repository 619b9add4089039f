/* test_formulas.c - scores against values worked out by hand. */
#include "api/kube/object/yaml.h"
#include "controllers/scheduler/cycle.h"
#include "controllers/scheduler/formulas.h"
#include "tests/controllers/scheduler/scene.h"

static void resources_give_these_scores(void **state)
{
    (void)state;
    static const struct {
        struct usage usages[3]; /* used, wanted, capacity, weight */
        int64_t scores[4];      /* least, most, curve, balance */
        const char *claim;
    } rows[] = {
        {{{0, 0, 100, 1}, {0, 0, 100, 1}}, {100, 0, 0, 75}, "an empty node is least allocated"},
        {{{0, 3, 4, 1}, {0, 1, 4, 1}}, {50, 50, 58, 62}, "an uneven pod costs balance"},
        {{{4, 0, 4, 1}, {0, 4, 4, 1}}, {0, 100, 30, 100}, "evening a node out earns balance"},
        {{{3, 3, 4, 1}, {0, 0, 4, 1}}, {50, 50, 30, 69}, "use is cut off at the capacity"},
        {{{0, 3, 4, 3}, {0, 1, 4, 1}}, {37, 62, 61, 62}, "weights count, except for balance"},
        {{{0, 1, 4, 1}, {0, 9, 0, 5}}, {75, 25, 50, 75}, "a missing resource does not count"},
        {{{0, 0, 2, 1}, {0, 1, 2, 1}, {0, 2, 2, 1}}, {50, 50, 65, 54}, "three resources"},
        {{{INT64_MAX, INT64_MAX, INT64_MAX, 100}}, {0, 100, 30, 75}, "nothing overflows"},
    };
    struct arena *a = xarena_create(0);
    const char *error = NULL;
    const struct val *hill = kube_yaml_parse(
        a, slice_str("[{}, {utilization: 50, score: 10}, {utilization: 100, score: 3}]"), &error);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const int64_t scores[] = {
            score_fit((struct fit_strategy){FIT_LEAST, NULL}, rows[i].usages, 3),
            score_fit((struct fit_strategy){FIT_MOST, NULL}, rows[i].usages, 3),
            score_fit((struct fit_strategy){FIT_CURVE, hill}, rows[i].usages, 3),
            score_balance(rows[i].usages, 3),
        };
        if (memcmp(scores, rows[i].scores, sizeof(scores)) != 0) {
            fail_msg("%s", rows[i].claim);
        }
    }
    arena_destroy(&a);
}

static void raw_scores_are_scaled(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        void (*scale)(int64_t *, size_t);
        int64_t raw[3], scaled[3];
    } rows[] = {
        {"the highest gets 100", score_scale_to_highest, {1, 2, 3}, {33, 66, 100}},
        {"zeros stay", score_scale_to_highest, {0, 0, 0}, {0, 0, 0}},
        {"the lowest gets 0", score_scale_to_range, {-10, 0, 30}, {0, 25, 100}},
        {"floating point rounds down", score_scale_to_range, {0, 29, 100}, {0, 28, 100}},
        {"equal ones get 0", score_scale_to_range, {7, 7, 7}, {0, 0, 0}},
        {"the least crowded gets 100", score_scale_spread, {2, 5, 8}, {100, 62, 25}},
        {"an ignored node gets 0", score_scale_spread, {SCORE_IGNORED, 0, 0}, {0, 100, 100}},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int64_t scores[3];
        memcpy(scores, rows[i].raw, sizeof(scores));
        rows[i].scale(scores, ARRAY_LEN(scores));
        if (memcmp(scores, rows[i].scaled, sizeof(scores)) != 0) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void images_count_between_two_sizes(void **state)
{
    (void)state;
    assert_int_equal(score_images(20 << 20, 1), 0);
    assert_int_equal(score_images(500 << 20, 1), 48);
    assert_int_equal(score_images(500 << 20, 2), 24);
    assert_int_equal(score_images(INT64_MAX, 2), 100);
}

static void larger_clusters_are_sampled(void **state)
{
    (void)state;
    assert_int_equal(score_sample_size(99, 0), 99);
    assert_int_equal(score_sample_size(150, 0), 100);
    assert_int_equal(score_sample_size(1000, 0), 420);
    assert_int_equal(score_sample_size(5000, 0), 500);
    assert_int_equal(score_sample_size(8000, 0), 400);
    assert_int_equal(score_sample_size(8000, 100), 8000);
}

static void a_shrinking_pod_holds_the_totals_of_its_status(void **state)
{
    (void)state;
    static const char pod[] =
        "{spec: {overhead: {cpu: 1}, containers: [{resources: {requests: {cpu: 1}}}]},"
        " status: {allocatedResources: {cpu: 2}, resources: {requests: {cpu: 4}}}}";
    struct arena *a = xarena_create(0);
    const char *error = NULL;
    struct demand demand = fit_demand(a, kube_yaml_parse(a, slice_str(pod), &error));
    assert_int_equal(demand.exact[BASIC_CPU], 4000);
    assert_int_equal(demand.padded[BASIC_CPU], 4000);
    demand_deinit(&demand);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(resources_give_these_scores),
        cmocka_unit_test(raw_scores_are_scaled),
        cmocka_unit_test(images_count_between_two_sizes),
        cmocka_unit_test(larger_clusters_are_sampled),
        cmocka_unit_test(a_shrinking_pod_holds_the_totals_of_its_status),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
