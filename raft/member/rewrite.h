/* rewrite.h - defragmenting the store without being asked.
 *
 * What        A compaction leaves free and half-empty pages, and LMDB never shortens its file. Once
 *             compactions have removed a fifth of the file, the store thread rewrites it. Reads and
 *             writes go on meanwhile; applied writes wait in the tail.
 * Callers     store.c.
 * Thread      the store's.
 * Cost        At most four bytes are copied for each byte that was removed. Near the quota it
 *             may be more (quota.h).
 */
#ifndef RAFT_MEMBER_REWRITE_H
#define RAFT_MEMBER_REWRITE_H

#include "raft/member/member.h"

#define REWRITE_GAIN_BYTES_MIN (INT64_C(32) << 20)
#define REWRITE_GAIN_PARTS 5                     /* one of so many parts of the file */
#define REWRITE_SPARE_BYTES (INT64_C(512) << 20) /* stay free on the disk beside the copy */

struct rewrite {
    int64_t removed_bytes; /* by compactions since the file was written or opened */
    bool compacted;        /* since the last look */
};

/* After a flush with nothing more to do. A failure is logged, and leaves the store as it was. */
void rewrite_if_due(struct member *m);

#endif
