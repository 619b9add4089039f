/* test_reading.c - CPU rates, and answers with gaps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "api/kube/usage/reading.h"

#define LOAD(start, time, cpu_ns)                                                                  \
    "startTime: '2026-01-01T00:00:" start "Z', memory: {workingSetBytes: 4096}, cpu: {time: "      \
    "'2026-01-01T00:01:" time "Z', usageNanoCores: 7, usageCoreNanoSeconds: " cpu_ns "}"

/* The node and the container "main" have the same figures. */
static struct usage_reading *reading_of(const char *load, const char *more_pods,
                                        const struct usage_reading *previous)
{
    struct arena *a = xarena_create(0);
    const char *text =
        str_printf(a, "{node: {%s}, pods: [%s {podRef: {uid: u}, containers: [{name: main, %s}]}]}",
                   load, more_pods, load);
    const char *error = NULL;
    const struct val *tree = kube_yaml_parse(a, slice_str(text), &error);
    assert_non_null(tree);
    struct usage_reading *reading = reading_parse(slice_str(kube_json_text(a, tree)), previous);
    arena_destroy(&a);
    return reading;
}

static void two_exact_samples_of_one_run_give_the_rate(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *second;
        int64_t nano_cores, window_us;
    } rows[] = {
        {"the difference counts", LOAD("00", "02.500000", "2000000000"), 400000000, 2500000},
        {"rounded times do not", LOAD("00", "02", "2000000000"), 7, 15000000},
        {"nor a restarted container", LOAD("59", "02.500000", "2000000000"), 7, 3500000},
        {"nor a counter that fell", LOAD("00", "02.500000", "5"), 7, 15000000},
        {"nor a clock that stood", LOAD("00", "00.000000", "2000000000"), 7, 15000000},
    };
    struct usage_reading *first = reading_of(LOAD("00", "00.000000", "1000000000"), "", NULL);
    assert_true(first->provisional);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct usage_reading *second = reading_of(rows[i].second, "", first);
        print_message("%s\n", rows[i].claim);
        assert_false(second->provisional);
        assert_int_equal(second->node.nano_cores, rows[i].nano_cores);
        assert_int_equal(second->containers[0].nano_cores, rows[i].nano_cores);
        assert_int_equal(second->containers[0].window_us, rows[i].window_us);
        free(second);
    }
    free(first);
}

static void a_pod_is_whole_or_absent(void **state)
{
    (void)state;
    struct usage_reading *reading =
        reading_of(LOAD("00", "00", "1"),
                   "{podRef: {uid: gap}, containers: [{name: a, " LOAD(
                       "00", "00", "1") "}, {name: b}]},"
                                        "{podRef: {uid: odd}, containers: [{name: 'a/b', " LOAD(
                                            "00", "00", "1") "}]},",
                   NULL);
    assert_false(reading->provisional);
    assert_int_equal(reading->n_containers, 1);
    assert_int_equal(reading->containers[0].pod, reading_pod_key(slice_str("u")));
    free(reading);
    assert_null(reading_of("startTime: '2026-01-01T00:00:00Z'", "", NULL));
    assert_null(reading_parse(slice_str("<html>"), NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_exact_samples_of_one_run_give_the_rate),
        cmocka_unit_test(a_pod_is_whole_or_absent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
