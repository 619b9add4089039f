/* expiry.c - see expiry.h. The reason for each rule is in recovery/README.md. */
#include "recovery/offsite/expiry.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "recovery/offsite/chain.h"

/* A snapshot that counts for the policy: it is usable, and has been listed for long enough. */
struct row {
    const struct offsite_object *snapshot;
    uint64_t age_s;
    bool stays;
};

static uint64_t taken_s(const struct offsite_object *snapshot)
{
    return snapshot->time_ms / 1000;
}

static uint64_t stored_s(const struct offsite_object *snapshot)
{
    return snapshot->stored_s > 0 ? (uint64_t)snapshot->stored_s : taken_s(snapshot);
}

/* A snapshot's age counts back from the newest one, not from the present, so a cluster that cannot
 * upload loses nothing. It is the lesser of what the members' clocks and the bucket's clock say, so
 * one wrong clock removes nothing either. */
static void find_ages(struct row *rows, size_t n)
{
    uint64_t last_taken_s = 0;
    uint64_t last_stored_s = 0;
    for (size_t i = n; i-- > 0;) {
        const struct offsite_object *o = rows[i].snapshot;
        last_taken_s = MAX(last_taken_s, taken_s(o));
        last_stored_s = MAX(last_stored_s, stored_s(o));
        rows[i].age_s = MIN(last_taken_s - taken_s(o), last_stored_s - stored_s(o));
    }
}

/* Marks the newest snapshot for each of the last `count` scheduled times, and up to `count` other
 * snapshots among them. Returns the position of the oldest snapshot that the count covers. */
static size_t keep_count(struct row *rows, size_t n, uint64_t count)
{
    uint64_t n_scheduled = 0;
    uint64_t n_others = 0;
    int64_t due_s = 0;
    for (size_t i = n; i-- > 0;) {
        int64_t own_s = rows[i].snapshot->due_s;
        bool is_newest = n - i <= EXPIRY_SNAPSHOTS_MIN;
        if (n_scheduled >= count && own_s != due_s && !is_newest) {
            return i + 1;
        }
        if (own_s != 0 && own_s != due_s) {
            rows[i].stays = true;
            due_s = own_s;
            n_scheduled++;
        } else {
            rows[i].stays = n_others++ < count || is_newest;
        }
    }
    return 0;
}

static bool is_same_day(const struct offsite_object *a, const struct offsite_object *b)
{
    return taken_s(a) / POLICY_DAY_S == taken_s(b) / POLICY_DAY_S &&
           stored_s(a) / POLICY_DAY_S == stored_s(b) / POLICY_DAY_S;
}

/* Whether `snapshot` can go without any loss: the log leads to it from the snapshot `before` it,
 * with the same recipients. One that was requested is never redundant, because it has a new
 * attachment, and a restore takes the attachment from the snapshot that it begins with. */
static bool is_redundant(struct offsite_set set, const struct offsite_object *snapshot,
                         const struct offsite_object *before)
{
    return offsite_is_routine(snapshot) && snapshot->keys == before->keys &&
           chain_end(set, before)->index >= snapshot->index;
}

/* Chooses the base, far enough back for both the policy's count and its span, and marks the
 * snapshots that stay. Returns the base's index. */
static uint64_t keep_rows(struct offsite_set set, const struct policy *policy, struct row *rows,
                          size_t n)
{
    find_ages(rows, n);
    size_t base = keep_count(rows, n, policy->count);
    while (base > 0 && rows[base].age_s < policy->span_s) {
        base--;
    }
    for (size_t i = 0; i < n; i++) {
        const struct offsite_object *o = rows[i].snapshot;
        bool begins_day = i == 0 || !is_same_day(o, rows[i - 1].snapshot);
        if (i < base) {
            rows[i].stays = begins_day && rows[i].age_s / POLICY_DAY_S < policy->days;
        } else if (i == base || begins_day || !is_redundant(set, o, rows[i - 1].snapshot)) {
            rows[i].stays = true;
        }
    }
    return rows[base].snapshot->index;
}

uint64_t expiry_mark(struct offsite_set set, const struct policy *policy, uint64_t listed_by_ms,
                     bool *stays)
{
    size_t n_snapshots = chain_count_snapshots(set);
    struct row *rows = xcalloc(n_snapshots + 1, sizeof(*rows));
    size_t n = 0;
    for (size_t i = 0; i < n_snapshots; i++) {
        if (policy->count == 0 || set.objects[i].listed_ms > listed_by_ms) {
            stays[i] = true;
        } else if (!set.objects[i].is_spoiled) {
            rows[n++].snapshot = &set.objects[i];
        }
    }
    uint64_t base = n > 0 ? keep_rows(set, policy, rows, n) : 0;
    for (size_t i = 0; i < n; i++) {
        stays[rows[i].snapshot - set.objects] |= rows[i].stays;
    }
    free(rows);
    /* The newest snapshots that look truncated stay too, up to twice the count. They may be intact,
     * if it is the size in the listing that is wrong. */
    uint64_t n_spoiled = 0;
    for (size_t i = n_snapshots; i-- > 0 && set.objects[i].index >= base;) {
        stays[i] |= set.objects[i].is_spoiled && n_spoiled++ / 2 < policy->count;
    }
    return base;
}
