/* commit_pace.c - see commit_pace.h. */
#include "raft/member/commit_pace.h"

#include "base/text.h"

#define LEASES_PREFIX "/registry/leases/"

void commit_pace_changed(struct commit_pace *pace, const struct event_batch *batch)
{
    pace->n_changes++;
    if (batch->n == 1 && !batch->changes->created && !batch->changes->deleted) {
        struct slice key = batch->changes->key;
        pace->n_renewals += str_skip(&key, LEASES_PREFIX);
    }
}

bool commit_pace_applied(struct commit_pace *pace, uint64_t n_entries, size_t pending_bytes,
                         uint64_t now_ms)
{
    bool only_renews = n_entries == pace->n_renewals && pending_bytes < COMMIT_RENEWALS_BYTES;
    bool waits = only_renews ||
                 (n_entries == pace->n_changes && pending_bytes < atomic_load(&pace->search_bytes));
    uint64_t due_ms = now_ms + (only_renews ? COMMIT_RENEWALS_MS : COMMIT_SEARCH_MS);
    due_ms = pace->due_ms != 0 && pace->due_ms < due_ms ? pace->due_ms : due_ms;
    pace->n_renewals = pace->n_changes = 0;
    pace->due_ms = waits ? due_ms : 0;
    return !waits;
}

bool commit_pace_tick(struct commit_pace *pace, uint64_t now_ms)
{
    bool is_due = pace->due_ms != 0 && now_ms >= pace->due_ms;
    pace->due_ms = is_due ? 0 : pace->due_ms;
    return is_due;
}

/* Only the quickest sync shows the disk's latency. Slower ones include the time to write their own
 * bytes, or those of a commit of the store. */
void commit_pace_synced(struct commit_pace *pace, uint64_t took_ns)
{
    uint64_t quickest_ns = atomic_load(&pace->quickest_sync_ns);
    if (took_ns != 0 && (quickest_ns == 0 || took_ns < quickest_ns)) {
        atomic_store(&pace->quickest_sync_ns, took_ns);
    }
}

size_t commit_pace_bytes(const struct commit_pace *pace, size_t bytes_max)
{
    uint64_t bytes = atomic_load(&pace->quickest_sync_ns) * COMMIT_BYTES_PER_SYNC_NS;
    if (bytes == 0) {
        return bytes_max;
    }
    if (bytes < COMMIT_BYTES_MIN) {
        bytes = COMMIT_BYTES_MIN;
    }
    return bytes < bytes_max ? bytes : bytes_max;
}
