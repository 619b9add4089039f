/* fetch_time.c - see fetch_time.h. */
#include "recovery/offsite/fetch_time.h"

/* A step back by up to this much is no jump of a clock, because members archive the same entry at
 * slightly different times. */
#define JITTER_MS 2000u

static uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* When the bucket stored the object, rounded up to the next second. UINT64_MAX: the bucket does not
 * say. */
static uint64_t stored_ms(const struct offsite_object *object)
{
    return object->stored_s > 0 ? (uint64_t)object->stored_s * 1000 + 1000 : UINT64_MAX;
}

static bool is_confirmed(const struct offsite_object *object, uint64_t time_ms)
{
    return greater(object->time_ms, stored_ms(object)) <= time_ms;
}

/* Takes the member's time and the bucket's time of the next object or frame in the log. Returns the
 * latest time at which it may really have been written. While the member's time is behind one that
 * was seen before, only the bucket's time is a bound. Afterwards the member's time counts again,
 * plus the largest step back, as far as the bucket's times allow for it. */
static uint64_t observe(struct fetch_clocks *c, uint64_t time_ms, uint64_t bucket_ms)
{
    uint64_t earlier_ms = lesser(time_ms, bucket_ms);
    bool is_behind = c->latest_ms > time_ms && c->latest_ms - time_ms > JITTER_MS;
    if (is_behind) {
        c->setback_ms = greater(c->setback_ms, c->latest_ms - time_ms);
    }
    c->setback_ms = lesser(c->setback_ms, bucket_ms - earlier_ms);
    c->latest_ms = greater(c->latest_ms, earlier_ms);
    return is_behind ? greater(time_ms, bucket_ms) : time_ms + c->setback_ms;
}

uint64_t fetch_time_of(const struct offsite_object *object)
{
    return lesser(object->time_ms, stored_ms(object));
}

uint64_t fetch_cutoff_anchor(struct offsite_set snapshots, uint64_t time_ms)
{
    uint64_t index = 0;
    for (size_t i = 0; i < snapshots.n; i++) {
        if (i == 0 || is_confirmed(&snapshots.objects[i], time_ms)) {
            index = snapshots.objects[i].index;
        }
    }
    return index;
}

struct fetch_cutoff fetch_cutoff_find(struct offsite_set set, uint64_t time_ms)
{
    size_t n_snapshots = 0;
    while (n_snapshots < set.n && set.objects[n_snapshots].kind == OFFSITE_SNAPSHOT) {
        n_snapshots++;
    }
    struct fetch_cutoff cutoff = {.time_ms = time_ms};
    struct fetch_clocks clocks = {0};
    /* The first index after the confirmed one whose time is too late. Nothing beyond it is in time,
     * even if it has an earlier time. */
    uint64_t late = UINT64_MAX;
    /* Snapshots and pieces are merged in the order of the log. */
    for (size_t s = 0, p = n_snapshots; s < n_snapshots || p < set.n;) {
        bool is_piece =
            s == n_snapshots || (p < set.n && set.objects[p].index <= set.objects[s].index);
        const struct offsite_object *o = &set.objects[is_piece ? p++ : s++];
        if (is_confirmed(o, time_ms)) {
            cutoff.confirmed = o->index;
            late = UINT64_MAX;
        } else if (o->time_ms > time_ms) {
            late = lesser(late, o->index);
        }
        if (observe(&clocks, o->time_ms, stored_ms(o)) <= time_ms && o->index <= late) {
            cutoff.index = o->index;
            cutoff.clocks = clocks;
        }
    }
    return cutoff;
}

bool fetch_cutoff_admits(struct fetch_cutoff *cutoff, const struct offsite_object *piece,
                         uint64_t last, uint64_t time_ms)
{
    if (last <= cutoff->index) {
        return last <= cutoff->confirmed || time_ms <= cutoff->time_ms;
    }
    return observe(&cutoff->clocks, time_ms, stored_ms(piece)) <= cutoff->time_ms;
}
