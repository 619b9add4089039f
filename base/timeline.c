/* timeline.c - see timeline.h. */
#include "base/timeline.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"

#define POINTS_KEPT_MAX ((size_t)TIMELINE_POINTS_MAX / 8 * 7)

/* Merges neighbours. The first `n_coarse` points may be further apart than TIMELINE_MERGE_MS. */
static void merge(struct timeline *t, uint64_t now_ms, size_t n_coarse)
{
    struct timeline_point *p = t->points;
    size_t n = 1;
    for (size_t i = 1; i + 1 < t->n; i++) {
        uint64_t limit_ms = (now_ms - p[i + 1].time_ms) / TIMELINE_PRECISION;
        limit_ms = i < n_coarse ? limit_ms : MIN(limit_ms, TIMELINE_MERGE_MS);
        if (p[i + 1].time_ms - p[n - 1].time_ms > limit_ms) {
            p[n++] = p[i];
        } else {
            p[i + 1].confirmed_ms = MAX(p[i + 1].confirmed_ms, p[i].confirmed_ms);
        }
    }
    p[n] = p[t->n - 1];
    t->n = n + 1;
}

static void make_room(struct timeline *t, uint64_t now_ms)
{
    merge(t, now_ms, 0);
    if (t->n > POINTS_KEPT_MAX) {
        merge(t, now_ms, t->n / 4);
    }
    size_t n_dropped = t->n - MIN(t->n, POINTS_KEPT_MAX);
    t->n -= n_dropped;
    memmove(t->points, t->points + n_dropped, t->n * sizeof(*t->points));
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
    t->points[t->n++] = (struct timeline_point){time_ms, value, 0};
}

void timeline_confirm(struct timeline *t, uint64_t time_ms)
{
    if (t->n > 0) {
        t->points[t->n - 1].confirmed_ms = MAX(t->points[t->n - 1].confirmed_ms, time_ms);
    }
}

uint64_t timeline_time_of(const struct timeline *t, int64_t value)
{
    size_t low = 0; /* becomes the number of lower points */
    for (size_t high = t->n; low < high;) {
        size_t middle = (low + high) / 2;
        if (t->points[middle].value < value) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low == 0 || low == t->n ? 0 : t->points[low].time_ms;
}

void timeline_deinit(struct timeline *t)
{
    free(t->points);
    *t = (struct timeline){0};
}
