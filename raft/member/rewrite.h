/* rewrite.h - deciding when to defragment the store automatically.
 *
 * What        A compaction leaves free and half-empty pages, and LMDB never shortens its file.
 *             Later writes usually fill that space again. So the store thread rewrites the file
 *             only if a fifth of it stays unused for longer than the time between compactions, and
 *             waits further while updates go on. It does not wait if little would have to be copied,
 *             or if the quota or the disk is nearly full. Less unused space is given up too, once the
 *             searches in its scattered pages have cost as much as the copy. Reads, writes and
 *             compactions go on meanwhile (defrag.h).
 * Callers     store.c, threads.c, defrag.c.
 * Thread      the store thread.
 * Cost        Steady updates cause at most one copied byte for four that were removed. Near the
 *             quota or the disk's end it may be more (quota.h).
 */
#ifndef RAFT_MEMBER_REWRITE_H
#define RAFT_MEMBER_REWRITE_H

#include "raft/member/member.h"

#define REWRITE_GAIN_BYTES_MIN (INT64_C(32) << 20)
/* the least gain is the file's size divided by this */
#define REWRITE_GAIN_PARTS 5
/* An automatic defragmentation begins only if the disk has this much free space beyond the copy. */
#define REWRITE_SPARE_BYTES (INT64_C(512) << 20)
/* A compaction restarts the wait if it has removed at least the size in use divided by this. That
 * ends when all compactions together have removed that size multiplied by this. */
#define REWRITE_BUSY_FACTOR 8
#define REWRITE_WAIT_MS_MIN 5000u
#define REWRITE_WAIT_MS_MAX (90u * 60000u) /* automatic compactions are at most an hour apart */

struct rewrite {
    int64_t removed_bytes;      /* by compactions since the file was written or opened */
    int64_t unused_bytes;       /* removed_bytes, less what later commits have refilled */
    bool compacted;             /* a compaction has ended since the last rewrite_if_due */
    int64_t last_removed_bytes; /* by the last compaction */
    uint64_t compacted_at_ms;   /* the last compaction, or the start */
    uint64_t intervals_ms[2];   /* the last two intervals between compactions, newest first */
    /* When to defragment if the space is still unused by then; 0: too little is unused. */
    uint64_t due_ms;
};

void rewrite_note_compaction(struct rewrite *r, int64_t removed_bytes, uint64_t now_ms);
void rewrite_note_commit(struct rewrite *r, int64_t written_bytes);
/* Call it when the store's file has been defragmented, or replaced by a snapshot. */
void rewrite_note_new_file(struct rewrite *r);
bool rewrite_has_waited(const struct rewrite *r, uint64_t now_ms);

/* Begins a defragmentation if one is due. Call it after a commit that leaves no work, while none is
 * running. */
void rewrite_if_due(struct member *m);

#endif
