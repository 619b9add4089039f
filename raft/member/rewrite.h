/* rewrite.h - defragmenting the store without being asked.
 *
 * What        A compaction leaves free and half-empty pages, and LMDB never shortens its file.
 *             Later writes usually fill that space again. So the store thread rewrites the file
 *             only if a fifth of it stays unused for longer than compactions are apart. It does not
 *             wait if the copy is small beside the gain, or if the quota or the disk is near its
 *             end. Reads, writes and compactions go on meanwhile (defrag.h).
 * Callers     store.c, threads.c, defrag.c.
 * Thread      the store's.
 * Cost        Steady updates cause at most one copied byte for four that were removed. Near the
 *             quota or the disk's end it may be more (quota.h).
 */
#ifndef RAFT_MEMBER_REWRITE_H
#define RAFT_MEMBER_REWRITE_H

#include "raft/member/member.h"

#define REWRITE_GAIN_BYTES_MIN (INT64_C(32) << 20)
#define REWRITE_GAIN_PARTS 5                     /* one of so many parts of the file */
#define REWRITE_SPARE_BYTES (INT64_C(512) << 20) /* stay free on the disk beside the copy */
#define REWRITE_WAIT_MS_MIN 5000u
#define REWRITE_WAIT_MS_MAX (90u * 60000u) /* automatic compactions are at most an hour apart */

struct rewrite {
    int64_t removed_bytes;    /* by compactions since the file was written or opened */
    int64_t unused_bytes;     /* the same, less what was written after each of them */
    bool compacted;           /* since the last look */
    uint64_t compacted_at_ms; /* the last compaction, or the start */
    uint64_t intervals_ms[2]; /* before that one, and before its predecessor */
    uint64_t due_ms;          /* if the space stays unused until then; 0: there is too little */
};

void rewrite_note_compaction(struct rewrite *r, int64_t removed_bytes, uint64_t now_ms);
void rewrite_note_commit(struct rewrite *r, int64_t written_bytes);
/* The file was written again, or replaced by a snapshot. */
void rewrite_note_new_file(struct rewrite *r);
bool rewrite_has_waited(const struct rewrite *r, uint64_t now_ms);

/* After a flush with nothing more to do, while no defragmentation is running. */
void rewrite_if_due(struct member *m);

#endif
