/* timeline.c - see timeline.h. */
#include "base/timeline.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define POINTS_KEPT_MAX ((size_t)TIMELINE_POINTS_MAX / 8 * 7)

static void make_room(struct timeline *t, uint64_t now_ms)
{
    struct timeline_point *p = t->points;
    size_t n = 1;
    for (size_t i = 1; i < t->n; i++) {
        if (i + 1 == t->n || p[i + 1].time_ms - p[n - 1].time_ms >
                                 (now_ms - p[i + 1].time_ms) / TIMELINE_PRECISION) {
            p[n++] = p[i];
        }
    }
    t->n = n < POINTS_KEPT_MAX ? n : POINTS_KEPT_MAX;
    memmove(p, p + n - t->n, t->n * sizeof(*p));
}

void timeline_add(struct timeline *t, uint64_t time_ms, int64_t value)
{
    if (t->points == NULL) {
        t->points = xalloc(TIMELINE_POINTS_MAX * sizeof(*t->points));
        t->n = 0;
    }
    if (t->n > 0 && value <= t->points[t->n - 1].value) {
        return;
    }
    if (t->n > 0 && time_ms <= t->points[t->n - 1].time_ms) {
        t->points[t->n - 1].value = value;
        return;
    }
    if (t->n == TIMELINE_POINTS_MAX) {
        make_room(t, time_ms);
    }
    t->points[t->n++] = (struct timeline_point){time_ms, value};
}

/* How many points are both earlier and lower than `limit`. */
static size_t count_below(const struct timeline *t, struct timeline_point limit)
{
    size_t low = 0;
    for (size_t high = t->n; low < high;) {
        size_t middle = (low + high) / 2;
        if (t->points[middle].time_ms < limit.time_ms && t->points[middle].value < limit.value) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

int64_t timeline_value_before(const struct timeline *t, uint64_t time_ms)
{
    size_t n = count_below(t, (struct timeline_point){time_ms, INT64_MAX});
    return n == 0 ? 0 : t->points[n - 1].value;
}

uint64_t timeline_time_of(const struct timeline *t, int64_t value)
{
    size_t n = count_below(t, (struct timeline_point){UINT64_MAX, value});
    return n == 0 || n == t->n ? 0 : t->points[n].time_ms;
}

void timeline_deinit(struct timeline *t)
{
    free(t->points);
    *t = (struct timeline){0};
}
