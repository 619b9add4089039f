/* truth.c - what the bucket can restore, and what a retention promises.
 *
 * It uses neither chain.c nor expiry.c. It knows which cluster each object is from, whether it is
 * whole, and when it was really saved.
 */
#include <sys/param.h>

#include "tests/recovery/offsite/sim/sim.h"

#define ROUNDING_MS (2 * SECOND) /* the retention counts in whole seconds */

static bool shares_entry(const struct cluster *c, const struct object *o, uint64_t index)
{
    return index <= c->commit && c->log[index].lineage == o->author->cluster->log[index].lineage;
}

bool truth_is_own(const struct cluster *c, const struct object *o)
{
    return o->named.history.name == c->history && shares_entry(c, o, o->named.index);
}

bool truth_seems_own(const struct sim_member *m, const struct object *o)
{
    return (o->fools & member_bit(m)) != 0 || truth_is_own(m->cluster, o);
}

static bool counts(const struct sim_member *m, const struct object *o, uint64_t known_ms)
{
    if (!truth_seems_own(m, o)) {
        return is_sound(o) && o->stored_ms < known_ms;
    }
    return is_sound(o) || ((o->heeded & member_bit(m)) == 0 && o->lost_ms >= known_ms);
}

void truth_find(const struct sim_member *m, struct offsite_history folder, uint64_t known_ms,
                struct truth *out)
{
    const struct cluster *c = m->cluster;
    enum { FOREIGN = POLICY };
    uint8_t holders[ENTRIES_MAX] = {0}; /* by index, the kinds of objects that have the entry */
    out->n_snapshots = 0;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (o->kind == POLICY || !offsite_history_eq(o->named.history, folder) ||
            !counts(m, o, known_ms)) {
            continue;
        }
        bool is_own = truth_seems_own(m, o);
        uint64_t last = o->named.index;
        for (uint64_t index = o->kind == PIECE ? o->named.first : last; index <= last; index++) {
            holders[index] |= is_own || shares_entry(c, o, index) ? (uint8_t)o->kind : FOREIGN;
        }
        if (o->kind == SNAPSHOT && is_own) {
            ASSERT(out->n_snapshots < SNAPSHOTS_MAX);
            /* Two of one entry and millisecond have no true order, so they get the members'. */
            size_t at = out->n_snapshots++;
            for (; at > 0 && offsite_compare(&out->snapshots[at - 1]->named, &o->named) > 0; at--) {
                out->snapshots[at] = out->snapshots[at - 1];
            }
            out->snapshots[at] = o;
        }
    }
    memset(out->restores, 0, sizeof(out->restores));
    bool is_reached = false;
    for (uint64_t index = 1; index <= c->commit; index++) {
        is_reached = (holders[index] & SNAPSHOT) != 0 || (is_reached && holders[index] == PIECE);
        out->restores[c->log[index].revision] |= is_reached;
    }
    out->has_last_entry = is_reached;
}

uint64_t truth_span_ms(const struct retention_flags *r)
{
    if (r->count < 2) {
        return r->span_ms;
    }
    return MAX(r->span_ms, (r->count - 1) * sim.interval_ms - sim.interval_ms / 10 - 2 * SECOND);
}

/* With a wrong member's clock, only the times of arrival are left to go by. */
static uint64_t age_ms(const struct truth *t, const struct object *o)
{
    uint64_t age = 0;
    for (size_t i = 0; i < t->n_snapshots; i++) {
        const struct object *newer = t->snapshots[i];
        age = MAX(age, MAX(newer->saved_ms, o->saved_ms) - o->saved_ms);
        if (sim.member_clock_jumped) {
            age = MAX(age, MAX(newer->stored_ms, o->stored_ms) - o->stored_ms);
        }
    }
    return age + ROUNDING_MS;
}

bool truth_count_keeps(struct snapshot_count *count, const struct object *snapshot,
                       uint64_t retention)
{
    bool is_scheduled = snapshot->named.due_s != 0 && snapshot->named.due_s != count->due_s;
    bool stays = retention == 0 || count->n_scheduled + count->n_others < 2 ||
                 (count->n_scheduled < retention && (is_scheduled || count->n_others < retention));
    if (is_scheduled) {
        count->due_s = snapshot->named.due_s;
        count->n_scheduled++;
    } else {
        count->n_others++;
    }
    return stays;
}

int64_t truth_promised_from(const struct truth *t, const struct retention_flags *r)
{
    bool has_clock = !sim.member_clock_jumped || !sim.bucket_clock_jumped;
    struct snapshot_count count = {0};
    int64_t from = 0;
    bool is_spanned = !has_clock;
    for (size_t i = t->n_snapshots; i-- > 0;) {
        const struct object *o = t->snapshots[i];
        if (truth_count_keeps(&count, o, r->count) || !is_spanned) {
            from = o->named.revision;
            is_spanned |= age_ms(t, o) >= truth_span_ms(r);
        }
    }
    return from;
}

static bool is_later(const struct object *a, const struct object *b)
{
    if (a->named.index != b->named.index) {
        return a->named.index > b->named.index;
    }
    return a->named.time_ms > b->named.time_ms;
}

bool truth_promises_snapshot(const struct truth *t, const struct retention_flags *r,
                             const struct object *snapshot)
{
    struct snapshot_count count = {0};
    bool is_daily = !sim.member_clock_jumped && age_ms(t, snapshot) < r->n_days * DAY;
    for (size_t i = t->n_snapshots; i-- > 0;) {
        const struct object *o = t->snapshots[i];
        if (truth_count_keeps(&count, o, r->count) && o == snapshot) {
            return true;
        }
        is_daily &=
            o->saved_ms / DAY != snapshot->saved_ms / DAY || o == snapshot || is_later(o, snapshot);
    }
    return is_daily;
}
