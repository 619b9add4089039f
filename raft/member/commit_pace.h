/* commit_pace.h - when the store commits the entries that have been applied.
 *
 * What        An idle Kubernetes cluster only renews its Lease objects, and a commit of the store
 *             writes ten times as much as the log does for one renewal. So if only such renewals
 *             are pending, the commit waits for a minute. Any other entry is committed within
 *             ENGINE_FLUSH_MS, with all before it.
 *             Changes of keys wait a few seconds after a commit that had to search scattered free
 *             pages, or until they amount to as many bytes as that search has written.
 *             A sync of the log waits behind a commit's writes on the same disk. So under load,
 *             commits are kept as small as the disk can afford: the quicker its syncs, the smaller
 *             they are.
 * Callers     raft/member.
 * Thread      the member loop, unless marked. All functions are pure.
 * Source      engine/README.md, "When the store commits"
 */
#ifndef RAFT_MEMBER_COMMIT_PACE_H
#define RAFT_MEMBER_COMMIT_PACE_H

#include <stdatomic.h>

#include "engine/watch.h"

#define COMMIT_RENEWALS_MS 60000u
#define COMMIT_SEARCH_MS 9000u             /* short, because the log has the only copy meanwhile */
#define COMMIT_RENEWALS_BYTES (256u << 10) /* this much pending data ends the wait */
/* The smallest size that starts a commit early. Smaller commits would be wasteful, because each
 * rewrites about ten pages of the store's trees. */
#define COMMIT_BYTES_MIN (512u << 10)
#define COMMIT_BYTES_PER_SYNC_NS 2u /* 2 MB if a sync takes 1 ms */

struct commit_pace {
    uint64_t n_renewals; /* Lease updates among the entries since commit_pace_applied */
    uint64_t n_changes;  /* those among them that have changed any key */
    uint64_t due_ms;     /* when the waiting entries are committed; 0: there are none */
    /* What the last commit wrote to search free pages (engine/backend.h). The store thread writes it. */
    _Atomic size_t search_bytes;
    /* The log's quickest sync so far; 0 before the first. The log thread writes it. */
    _Atomic uint64_t quickest_sync_ns;
};

/* Call it for each new revision, to count those that only update one Kubernetes Lease. */
void commit_pace_changed(struct commit_pace *pace, const struct event_batch *batch);
/* Call it after applying `n_entries`. Returns whether the store thread should be told to commit,
 * which is not so if all of them can wait. */
bool commit_pace_applied(struct commit_pace *pace, uint64_t n_entries, size_t pending_bytes,
                         uint64_t now_ms);
/* Returns true, once, when the waiting entries are due to be committed. */
bool commit_pace_tick(struct commit_pace *pace, uint64_t now_ms);
/* Notes how long a sync of the log took; 0 means that there was no sync. [log thread] */
void commit_pace_synced(struct commit_pace *pace, uint64_t took_ns);
/* How many pending bytes start a commit at once. */
size_t commit_pace_bytes(const struct commit_pace *pace, size_t bytes_max);

#endif
