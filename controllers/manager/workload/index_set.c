/* index_set.c - ranges of completion indexes. */
#include "controllers/manager/workload/index_set.h"

#include <stdlib.h>

#include "controllers/manager/workload/common.h"

struct index_set index_set_parse(struct arena *a, const char *text, int64_t end)
{
    struct index_set set = {.ranges = xarena_calloc(a, strlen(text) / 2 + 1, sizeof(*set.ranges))};
    for (const char **part = str_split(a, text, ','); *part != NULL; part++) {
        const char **ends = str_split(a, *part, '-');
        int64_t first = number_or(ends[0], -1);
        int64_t last = first >= 0 && ends[1] != NULL ? number_or(ends[1], -1) : first;
        if (first >= 0 && first <= last && first < end) {
            set.ranges[set.n++] = (struct index_range){first, smaller_of(last, end - 1)};
        }
    }
    return index_set_union(a, set, (struct index_set){0});
}

static int by_first(const void *x, const void *y)
{
    return order_of(((const struct index_range *)x)->first, ((const struct index_range *)y)->first);
}

struct index_set index_set_union(struct arena *a, struct index_set x, struct index_set y)
{
    struct index_range *ranges = xarena_calloc(a, x.n + y.n + 1, sizeof(*ranges));
    for (size_t i = 0; i < x.n + y.n; i++) {
        ranges[i] = i < x.n ? x.ranges[i] : y.ranges[i - x.n];
    }
    qsort(ranges, x.n + y.n, sizeof(*ranges), by_first);
    size_t n = 0;
    for (size_t i = 0; i < x.n + y.n; i++) {
        if (n > 0 && ranges[i].first <= ranges[n - 1].last + 1) {
            ranges[n - 1].last = larger_of(ranges[n - 1].last, ranges[i].last);
        } else {
            ranges[n++] = ranges[i];
        }
    }
    return (struct index_set){ranges, n};
}

const char *index_set_text(struct arena *a, struct index_set set)
{
    struct bytes text = {0};
    for (size_t i = 0; i < set.n; i++) {
        struct index_range range = set.ranges[i];
        bytes_printf(&text, "%s%" PRId64, i > 0 ? "," : "", range.first);
        if (range.last > range.first) {
            bytes_printf(&text, "%c%" PRId64, range.last > range.first + 1 ? '-' : ',', range.last);
        }
    }
    return str_take_bytes(a, &text);
}

int64_t index_set_count(struct index_set set)
{
    int64_t count = 0;
    for (size_t i = 0; i < set.n; i++) {
        count += set.ranges[i].last - set.ranges[i].first + 1;
    }
    return count;
}

static int locate(const void *key, const void *element)
{
    const int64_t *index = key;
    const struct index_range *range = element;
    return (*index > range->last) - (*index < range->first);
}

int64_t index_set_next_free(struct index_set set, int64_t index)
{
    const struct index_range *range =
        set.n > 0 ? bsearch(&index, set.ranges, set.n, sizeof(*range), locate) : NULL;
    return range != NULL ? range->last + 1 : index;
}

bool index_set_has(struct index_set set, int64_t index)
{
    return index_set_next_free(set, index) != index;
}
