/* catch_up.h - bringing a follower up to date from the log's files, instead of by a snapshot.
 *
 * What        Raft asks for a snapshot when a follower needs entries that have left memory, and
 *             then sends that follower no entries until it has reached the ones in memory. This
 *             module holds the request back, and sends ordinary appends from the log's files. One
 *             such transfer is a "feed". If it fails for any reason, the snapshot goes out after
 *             all. catch_up_keep.c keeps the files that a follower still needs.
 * Callers     raft/member.
 * Thread      the member loop, except catch_up_read.
 * Invariants  It sends only entries that are committed, durable here, and were written to the files
 *             exactly once, because the files also hold entries that a later leader replaced. It
 *             never sends the first entry of the first leader, because after a forced start that
 *             entry names the old lineage (history.h).
 * Source      raft/README.md, "Catching up"
 */
#ifndef RAFT_MEMBER_CATCH_UP_H
#define RAFT_MEMBER_CATCH_UP_H

#include "base/rare.h"
#include "raft/member/member.h"
#include "wal/scan.h"
#include "wal/writer.h"

/* One read of the files ends with the batch that passes this size. The entries of two reads may be
 * unacknowledged at once. */
#define CATCH_UP_READ_BYTES THRESHOLD(8u << 20, 2048u)
/* How often a feed steps back to find where the follower's log matches, before it sends the
 * snapshot. */
#define CATCH_UP_MISMATCHES_MAX THRESHOLD(8u, 1u)
/* Election timeouts without an answer to an append, after which a feed sends the snapshot. */
#define CATCH_UP_SILENT_ELECTIONS THRESHOLD(30u, 3u)
#define CATCH_UP_MARKS_MAX THRESHOLD(128u, 4u) /* when full, every second mark is dropped */
/* The files that are kept for a silent follower take at most the free disk space divided by
 * this. */
#define CATCH_UP_DISK_SHARE 4
/* A follower that is behind in applying, and has this many bytes of entries in memory, drops
 * further appends of committed entries. */
#define CATCH_UP_UNAPPLIED_BYTES THRESHOLD(128u << 20, 16u << 10)

/* The state of sending entries from the files to one follower. */
struct feed {
    uint64_t id;
    struct raft_message *snapshot; /* owned; the MsgSnap that is held back */
    uint64_t start;                /* the index at which the follower's log is assumed to match */
    uint64_t sent, sent_term;      /* the last entry sent; term 0: unknown */
    /* The next read of the files waits until the follower has acknowledged this entry. 0: the feed
     * has just stepped back, and sends little until the logs are known to match. */
    uint64_t resume_at;
    unsigned n_mismatches;
    uint64_t heard_ms, asked_ms;
    struct wal_cursor cursor;
};

/* A point up to which the log's files may be released. The store stopped needing the entries up to
 * `index` when catch_up.log_bytes was `bytes`, so the difference from the current count estimates
 * the disk space that keeping the later entries costs. */
struct log_mark {
    uint64_t index, bytes;
};

struct catch_up {
    struct vfs *vfs;      /* that of the log's files */
    uint64_t log_end;     /* the last entry that was given to the log */
    uint64_t log_bytes;   /* given to the log since this process started */
    uint64_t found_bytes; /* of the segments at the start, beyond the usual three */
    /* Entries up to this index are never sent, because the files may hold them twice, or not at
     * all. */
    uint64_t rewritten_to;
    struct log_mark marks[CATCH_UP_MARKS_MAX]; /* ascending; the first one has been released */
    size_t n_marks;
    /* For any thread; see log_keep.h. */
    _Atomic uint64_t kept_from, durable_index;
    struct feed feeds[RAFT_MEMBERS_MAX];
    size_t n_feeds, turn;
    /* The follower and term of the running read. While `reading_for` is set, `scan`, `err` and `ec`
     * belong to the thread that reads (ERRAND_READ_LOG). */
    uint64_t reading_for, reading_term;
    struct wal_scan scan;
    enum err err;
    struct err_ctx ec;
};

/* Offers a MsgSnap that raft wants sent. Returns true if a feed has begun and now owns the message,
 * and false if the caller has to send it. */
bool catch_up_begin(struct member *m, struct raft_message *snapshot);
/* Call it for a MsgAppResp after raft has processed it. A rejection moves that follower's feed
 * back. */
void catch_up_heard(struct member *m, const struct raft_message *answer);
void catch_up_unreachable(struct member *m, uint64_t id);
void catch_up_turn(struct member *m);
void catch_up_read(struct member *m); /* runs on the thread of ERRAND_READ_LOG */
void catch_up_was_read(struct member *m);
bool catch_up_feeds(const struct member *m, uint64_t id);
/* On a follower: returns false if `message` is an append that has to be dropped, because entries
 * arrive faster than they are applied and fill the memory. The leader sends it again. */
bool catch_up_admits(const struct member *m, const struct raft_message *message);
void catch_up_deinit(struct catch_up *c);

/* --- catch_up_keep.c --- */

/* The store's uncompressed size, or 0 if the store is so small that a snapshot is always sent
 * instead of old entries. */
uint64_t catch_up_store_bytes(const struct member *m);
/* Call it for each request that is submitted to the log, to track the log's size and which entries
 * it overwrites. */
void catch_up_logged(struct catch_up *c, const struct wal_request *request);
/* Notes that the store no longer needs the entries up to `index`. Their files are released unless a
 * follower still needs them. */
void catch_up_stored(struct member *m, uint64_t index);
/* Releases the files that no follower needs any more. Call it once a tick. */
void catch_up_release(struct member *m);

#endif
