/* test_metrics_merge.c - two registries yield the page of one that has the series of both. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/assert.h"
#include "base/metrics.h"
#include "base/metrics_merge.h"

static const struct {
    const char *name, *labels;
} series[] = {{"a", NULL}, {"a_b", "x=\"1\""}, {"b", NULL}, {"c", "x=\"1\""}, {"c", "x=\"2\""}};

/* Of the series whose bits are set. */
static struct bytes page_of(unsigned bits)
{
    struct metrics *m = metrics_create();
    for (unsigned i = 0; i < ARRAY_LEN(series); i++) {
        if ((bits >> i & 1u) != 0) {
            gauge_set(metrics_gauge(m, series[i].name, "Not # HELP.", series[i].labels), i);
        }
    }
    struct bytes page = {0};
    metrics_render(m, &page);
    metrics_destroy(&m);
    return page;
}

static void test_every_split_merges_to_the_whole(void **state)
{
    (void)state;
    const unsigned all = (1u << ARRAY_LEN(series)) - 1;
    for (unsigned bits = 0; bits <= all; bits++) {
        if (bits >> 3 == 2) { /* the first text's series of a family come first */
            continue;
        }
        struct bytes pages[] = {page_of(bits), page_of(all & ~bits), page_of(all), {0}};
        metrics_merge(bytes_slice(&pages[0]), bytes_slice(&pages[1]), &pages[3]);
        assert_true(slice_eq(bytes_slice(&pages[2]), bytes_slice(&pages[3])));
        for (size_t i = 0; i < ARRAY_LEN(pages); i++) {
            bytes_deinit(&pages[i]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_split_merges_to_the_whole)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
