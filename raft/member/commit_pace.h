/* commit_pace.h - when the store is told to commit what was applied.
 *
 * What        An idle Kubernetes cluster only renews its Leases, and a commit writes ten times as
 *             much as the log does for one renewal. So renewals alone wait a minute for theirs.
 *             Any other entry is committed within ENGINE_FLUSH_MS, with all before it.
 *             The log's syncs wait behind a commit. So under load, commits are as small as the
 *             disk can afford: the quicker its syncs, the smaller.
 * Callers     raft/member.
 * Thread      the member loop, unless marked. All functions are pure.
 * Source      docs/decisions/0090-idle-writes.md, 0116-store-tail.md
 */
#ifndef RAFT_MEMBER_COMMIT_PACE_H
#define RAFT_MEMBER_COMMIT_PACE_H

#include <stdatomic.h>

#include "engine/watch.h"

#define COMMIT_RENEWALS_MS 60000u
#define COMMIT_RENEWALS_BYTES (256u << 10) /* so many do not wait */
#define COMMIT_BYTES_MIN (512u << 10)      /* each commit rewrites about ten pages of the trees */
#define COMMIT_BYTES_PER_SYNC_NS 2u        /* 2 MB if a sync takes 1 ms */

struct commit_pace {
    uint64_t n_renewals; /* among the entries since the last commit_pace_applied */
    uint64_t due_ms;     /* for the renewals that wait; 0: none do */
    /* Written by the log thread. 0: it has not synced. */
    _Atomic uint64_t quickest_sync_ns;
};

/* An entry has made this revision. */
void commit_pace_changed(struct commit_pace *pace, const struct event_batch *batch);
/* `n_entries` were applied since the last call. Whether to tell the store. */
bool commit_pace_applied(struct commit_pace *pace, uint64_t n_entries, size_t pending_bytes,
                         uint64_t now_ms);
/* Whether renewals have waited long enough. True once for each wait. */
bool commit_pace_tick(struct commit_pace *pace, uint64_t now_ms);
/* A sync of the log took so long; 0: it was left out. [log thread] */
void commit_pace_synced(struct commit_pace *pace, uint64_t took_ns);
/* How many pending bytes start a commit at once. */
size_t commit_pace_bytes(const struct commit_pace *pace, size_t bytes_max);

#endif
