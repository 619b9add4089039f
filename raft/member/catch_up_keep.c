/* catch_up_keep.c - how much of the log's files a leader keeps for its followers, and any member for
 * the reader of log_keep.h.
 *
 * If a follower lacks more bytes of entries than the store has uncompressed, a snapshot is cheaper,
 * so no files are kept for that follower.
 */
#include <string.h>

#include "base/rare.h"
#include "raft/member/internal.h"
#include "raft/member/log_keep.h"
#include "wal/format.h"

uint64_t catch_up_store_bytes(const struct member *m)
{
    uint64_t least = m->cfg.catch_up_store_bytes_min;
    uint64_t bytes = (uint64_t)backend_plain_bytes(engine_backend_stats(m->engine));
    return least != 0 && bytes >= least ? bytes : 0;
}

void catch_up_logged(struct catch_up *c, const struct wal_request *request)
{
    if (request->restart_at != 0) {
        c->rewritten_to = c->log_end > c->rewritten_to ? c->log_end : c->rewritten_to;
        c->log_end = request->restart_at - 1;
        c->rewritten_to = c->log_end > c->rewritten_to ? c->log_end : c->rewritten_to;
    }
    for (size_t i = 0; i < request->n_entries; i++) {
        const struct wal_entry *e = &request->entries[i];
        if (e->index <= c->log_end && c->log_end > c->rewritten_to) {
            c->rewritten_to = c->log_end;
        }
        c->log_end = e->index;
        c->log_bytes += WAL_RECORD_HEAD_BYTES + buf_slice(e->data).len;
    }
    c->log_bytes += WAL_BATCH_HEAD_BYTES;
}

/* How many bytes of the log's files may be kept for follower `id`: at most the store's size, and a
 * share of the free disk space. A follower that answers heartbeats may use all of that space,
 * because it may be hours into a snapshot, which would be useless without the entries after it. */
static uint64_t budget_bytes(struct member *m, uint64_t id)
{
    uint64_t store = catch_up_store_bytes(m);
    if (!atomic_load(&m->disk.measured)) {
        return store;
    }
    int64_t room = atomic_load(&m->disk.disk_bytes) - SPACE_LOW_BYTES - SPACE_RESERVE_BYTES;
    const struct peer_health *p = health_peer(m, id);
    uint64_t patience_ms = (uint64_t)CATCH_UP_SILENT_ELECTIONS * m->cfg.election_ms;
    bool answers = p != NULL && m->health.now_ms <= p->heard_ms + patience_ms;
    int64_t divisor = answers ? 1 : CATCH_UP_DISK_SHARE;
    uint64_t share = room > 0 ? (uint64_t)(room / divisor) : 0;
    return share < store ? share : store;
}

/* The index after which the follower still needs entries. */
static uint64_t needed_above(const struct member *m, const struct raft_peer *p)
{
    uint64_t kept = m->catch_up.marks[0].index;
    if (p->state == RAFT_SNAPSHOT && catch_up_feeds(m, p->id)) {
        return p->match > kept ? p->match : kept;
    }
    return p->state == RAFT_REPLICATE ? p->match : p->next - 1;
}

/* The position of the newest mark, up to `chosen`, that keeps the entries above `needed`. It is
 * `chosen` if those are released already, or take more than `bytes_max`. */
static size_t mark_keeping(const struct catch_up *c, size_t chosen, uint64_t needed,
                           uint64_t bytes_max)
{
    size_t at = chosen;
    while (at > 0 && c->marks[at].index > needed) {
        at--;
    }
    return c->marks[at].index <= needed && c->log_bytes - c->marks[at].bytes <= bytes_max ? at
                                                                                          : chosen;
}

/* How many bytes of the log's files may be kept for the reader of log_keep.h. */
static uint64_t reader_budget_bytes(struct member *m)
{
    uint64_t most = (uint64_t)engine_backend_stats(m->engine).in_use_bytes;
    most = most > LOG_KEEP_BYTES ? most : LOG_KEEP_BYTES;
    if (atomic_load(&m->disk.measured)) {
        int64_t room = atomic_load(&m->disk.disk_bytes) - SPACE_LOW_BYTES - SPACE_RESERVE_BYTES;
        uint64_t share = room > 0 ? (uint64_t)(room / CATCH_UP_DISK_SHARE) : 0;
        most = share < most ? share : most;
    }
    /* Until the first release, what earlier processes have kept counts too. */
    uint64_t found = m->catch_up.marks[0].index == 0 ? m->catch_up.found_bytes : 0;
    return most > found ? most - found : 0;
}

/* The position of the newest mark up to which the log can be released. It keeps what the reader and
 * each follower need, unless that exceeds their budget. */
static size_t mark_to_release(struct member *m)
{
    const struct catch_up *c = &m->catch_up;
    size_t chosen = c->n_marks - 1;
    uint64_t kept_from = c->kept_from;
    if (kept_from != LOG_KEEP_NOTHING) {
        chosen = mark_keeping(c, chosen, kept_from - 1, reader_budget_bytes(m));
    }
    if (!atomic_load_explicit(&m->is_leader, memory_order_relaxed)) {
        return chosen;
    }
    struct raft_peer peers[RAFT_MEMBERS_MAX];
    size_t n = raft_peers(m->raft, peers, RAFT_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        if (peers[i].id != m->cfg.member_id) {
            size_t at =
                mark_keeping(c, chosen, needed_above(m, &peers[i]), budget_bytes(m, peers[i].id));
            RARE_IF(at < chosen, "segments are kept for a follower");
            chosen = at;
        }
    }
    return chosen;
}

void catch_up_release(struct member *m)
{
    struct catch_up *c = &m->catch_up;
    size_t at = c->n_marks > 1 ? mark_to_release(m) : 0;
    if (at > 0) {
        m->log.release(m->log.arg, c->marks[at].index);
        c->n_marks -= at;
        memmove(c->marks, c->marks + at, c->n_marks * sizeof(c->marks[0]));
    }
}

void catch_up_stored(struct member *m, uint64_t index)
{
    struct catch_up *c = &m->catch_up;
    if (c->n_marks == CATCH_UP_MARKS_MAX) {
        RARE("the points of release are thinned out");
        c->n_marks /= 2;
        for (size_t i = 0; i < c->n_marks; i++) {
            c->marks[i] = c->marks[2 * i];
        }
    }
    if (c->n_marks == 0) {
        c->marks[c->n_marks++] = (struct log_mark){0, 0};
    }
    c->marks[c->n_marks++] = (struct log_mark){index, c->log_bytes};
    catch_up_release(m);
}

void member_keep_log(struct member *m, uint64_t index)
{
    m->catch_up.kept_from = index;
}

uint64_t member_durable_index(const struct member *m)
{
    return m->catch_up.durable_index;
}

bool member_entry_is_inert(const struct raft_entry *entry)
{
    struct slice data = buf_slice(entry->data);
    return entry->type == RAFT_ENTRY_NORMAL && (data.len == 0 || history_term_id(data) != 0 ||
                                                measure_is_publication(measure_kind(data)));
}
