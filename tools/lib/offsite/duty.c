/* duty.c - see duty.h. */
#include "tools/lib/offsite/duty.h"

#include <string.h>

static uint64_t end_of(struct chain_progress progress)
{
    return progress.tail > progress.safe ? progress.tail : progress.safe;
}

bool duty_leaves_gap(struct chain_progress progress, uint64_t first)
{
    return end_of(progress) > 0 && first > end_of(progress) + 1;
}

uint64_t duty_piece_patience_ms(struct duty_role role, bool leaves_gap)
{
    if (leaves_gap && !role.is_alone) {
        return DUTY_GAP_MS;
    }
    return role.leads ? DUTY_LEADER_MS : DUTY_FOLLOWER_MS + role.member % DUTY_SPREAD_MS;
}

uint64_t duty_snapshot_patience_ms(struct duty_role role, uint64_t bytes)
{
    uint64_t ms = DUTY_SNAPSHOT_MS + bytes / DUTY_SNAPSHOT_BYTES_PER_MS;
    return role.leads ? 0 : ms + role.member % (ms / 2);
}

enum duty_snapshot duty_snapshot(const struct duty_view *view)
{
    const struct chain_progress *p = &view->progress;
    if (view->index == 0) {
        return DUTY_NONE;
    }
    bool replaces_keys = view->other_keys > 0 && view->index >= view->other_keys;
    if (view->due_s > view->bucket_due_s || replaces_keys) {
        return DUTY_UPLOAD;
    }
    uint64_t end = end_of(*p);
    uint64_t needed = 0; /* the lowest index of a snapshot that completes a chain */
    if (view->first > end + 1) {
        needed = view->first - 1;
    } else if (p->safe == 0 || p->safe < p->tail) {
        needed = p->stretch;
    } else if (view->first == 0 && view->index > end) {
        needed = view->index; /* the archive lacks entries that the snapshot has */
    } else {
        return DUTY_NONE;
    }
    return view->index >= needed ? DUTY_UPLOAD : DUTY_SAVE;
}

uint64_t duty_lag_ms(struct duty_lag *lag, uint64_t applied, uint64_t safe, uint64_t now_ms)
{
    size_t n_safe = 0;
    while (n_safe < lag->n && lag->marks[n_safe].index <= safe) {
        n_safe++;
    }
    lag->n -= n_safe;
    memmove(lag->marks, lag->marks + n_safe, lag->n * sizeof(*lag->marks));
    if (applied > (lag->n > 0 ? lag->marks[lag->n - 1].index : safe)) {
        if (lag->n < DUTY_LAG_MARKS) {
            lag->marks[lag->n++].since_ms = lag->noted_ms != 0 ? lag->noted_ms : now_ms - 1;
        }
        lag->marks[lag->n - 1].index = applied;
    }
    lag->noted_ms = now_ms;
    return lag->n > 0 ? now_ms - lag->marks[0].since_ms : 0;
}
