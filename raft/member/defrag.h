/* defrag.h - running a defragmentation between the store's commits.
 *
 * What        The store thread alternates between a flush and one step of the copy, so writes and
 *             compactions go on. Requests wait here for their answer. One that arrives during a
 *             copy gets the next one, because its sender may have freed space since this one began.
 * Callers     store.c; rewrite.c, which decides when to defragment unasked.
 * Thread      the store's.
 */
#ifndef RAFT_MEMBER_DEFRAG_H
#define RAFT_MEMBER_DEFRAG_H

#include "raft/member/member.h"

#define DEFRAG_STEP_BYTES THRESHOLD(2u << 20, 512u) /* copied between two flushes, at least */

struct defrag {
    bool is_running;
    bool had_room;             /* the disk was not short of space when it began */
    struct member_op *served;  /* requests that the running copy answers, linked by list_next */
    struct member_op *waiting; /* those that came later; NULL unless one is running */
    struct backend_stats before;
    uint64_t began_ns;
};

/* Take a MEMBER_DEFRAG. If none is running, one begins and takes its first step. */
void defrag_request(struct member *m, struct member_op *op);
/* Begin one that nobody waits for. None is running. */
void defrag_begin(struct member *m);
/* One is running, and a flush has just committed so many bytes. A failure is logged, and leaves the
 * store as it was. */
void defrag_step(struct member *m, size_t committed_bytes);
/* Give up the running one, if any, and answer all requests with `e`. */
void defrag_cancel(struct member *m, enum err e);

#endif
