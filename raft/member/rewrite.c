/* rewrite.c - see rewrite.h. */
#include "raft/member/rewrite.h"

#include <sys/param.h>

#include "raft/member/internal.h"

struct facts {
    struct backend_stats store;
    int64_t quota_bytes;
    uint64_t disk_bytes; /* free */
    bool is_alarmed, alarm_clears;
};

void rewrite_note_compaction(struct rewrite *r, int64_t removed_bytes, uint64_t now_ms)
{
    r->removed_bytes += removed_bytes;
    r->unused_bytes += removed_bytes;
    r->last_removed_bytes = removed_bytes;
    r->compacted = true;
    r->intervals_ms[1] = r->intervals_ms[0];
    r->intervals_ms[0] = now_ms - r->compacted_at_ms;
    r->compacted_at_ms = now_ms;
}

void rewrite_note_commit(struct rewrite *r, int64_t written_bytes)
{
    r->unused_bytes -= MIN(written_bytes, r->unused_bytes);
}

void rewrite_note_new_file(struct rewrite *r)
{
    r->removed_bytes = r->unused_bytes = 0;
    r->due_ms = 0;
}

bool rewrite_has_waited(const struct rewrite *r, uint64_t now_ms)
{
    return r->due_ms != 0 && now_ms >= r->due_ms;
}

/* Estimates what a defragmentation would free. LMDB counts only pages that are entirely free, so
 * the bytes that compactions have removed serve as an estimate that includes half-empty pages. */
static int64_t gain_of(struct backend_stats store, int64_t removed_bytes)
{
    return MAX(store.file_bytes - store.in_use_bytes, removed_bytes);
}

static bool is_large(struct backend_stats store, int64_t gain)
{
    return MIN(gain, store.file_bytes) >= REWRITE_GAIN_BYTES_MIN &&
           gain >= store.file_bytes / REWRITE_GAIN_PARTS;
}

/* Whether the searches in scattered free pages have cost more than the copy that ends them. */
static bool is_scattered(struct backend_stats store)
{
    return store.search_cost_bytes > store.in_use_bytes;
}

static uint64_t room_for_copy(struct backend_stats store)
{
    return (uint64_t)(store.in_use_bytes + REWRITE_SPARE_BYTES);
}

/* Whether to rewrite without waiting. */
static bool is_urgent_or_cheap(const struct rewrite *r, const struct facts *f)
{
    int64_t file = f->store.file_bytes;
    int64_t unused = gain_of(f->store, r->unused_bytes), gain = gain_of(f->store, r->removed_bytes);
    bool is_cheap = file - unused <= file / REWRITE_GAIN_PARTS;
    /* In the worst case the next writes reuse none of the freed space, and the file grows by as
     * much as was removed. */
    bool is_near_end = !quota_has_room(file + r->unused_bytes, f->quota_bytes) ||
                       f->disk_bytes < 2 * room_for_copy(f->store);
    return ((is_cheap || is_near_end) && is_large(f->store, gain)) || is_scattered(f->store) ||
           (f->alarm_clears && quota_wants_rewrite(file, gain, f->quota_bytes, f->is_alarmed));
}

/* Whether a copy would add much to what the ongoing updates write, which may yet fill the space. */
static bool is_busy(const struct rewrite *r, struct backend_stats store)
{
    return r->last_removed_bytes >= store.in_use_bytes / REWRITE_BUSY_FACTOR &&
           r->removed_bytes < store.in_use_bytes * REWRITE_BUSY_FACTOR;
}

/* When to defragment if the space stays unused, or 0 if too little is unused. The wait follows the
 * longer of the last two intervals between compactions, because if two clients both compact, every
 * second interval is short. */
static uint64_t next_due_ms(const struct rewrite *r, struct backend_stats store)
{
    if (!is_large(store, gain_of(store, r->unused_bytes))) {
        return 0;
    }
    uint64_t wait_ms = MAX(r->intervals_ms[0], r->intervals_ms[1]) * 3 / 2;
    uint64_t due_ms =
        r->compacted_at_ms + MAX(REWRITE_WAIT_MS_MIN, MIN(wait_ms, REWRITE_WAIT_MS_MAX));
    bool begins_anew = r->due_ms == 0 || due_ms < r->due_ms || is_busy(r, store);
    return r->compacted && begins_anew ? due_ms : r->due_ms;
}

void rewrite_if_due(struct member *m)
{
    struct rewrite *r = &m->rewrite;
    const struct backend_stats store = engine_backend_stats(m->engine);
    bool may_gain = r->compacted || r->due_ms != 0 || r->removed_bytes >= REWRITE_GAIN_BYTES_MIN ||
                    is_scattered(store);
    if (m->cfg.rewrite_dir == NULL || !may_gain) {
        return;
    }
    struct facts f = {
        .store = store,
        .quota_bytes = engine_quota_bytes(m->engine),
        .is_alarmed = engine_alarm_active(m->engine, ETCDSERVERPB__ALARM_TYPE__NOSPACE),
        .alarm_clears = m->cfg.quota_alarm_clears,
    };
    struct vfs *vfs = m->cfg.vfs;
    bool fits = vfs->ops->free_bytes(vfs, m->cfg.rewrite_dir, &f.disk_bytes, NULL) == OK &&
                f.disk_bytes >= room_for_copy(f.store);
    r->due_ms = fits ? next_due_ms(r, f.store) : 0;
    bool is_due =
        rewrite_has_waited(r, clock_now_ms(m->cfg.clock)) || (fits && is_urgent_or_cheap(r, &f));
    r->compacted = false;
    if (is_due) {
        defrag_begin(m);
    }
}
