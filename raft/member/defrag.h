/* defrag.h - running a defragmentation between the store's commits.
 *
 * What        The store thread alternates between a commit and one step of copying the store, so
 *             writes and compactions go on. Requests for a defragmentation wait here for their
 *             answer. One that arrives during a copy waits for a further copy, because its sender
 *             may have freed space since the running one began.
 * Callers     store.c; rewrite.c, which decides when to defragment automatically.
 * Thread      the store thread.
 */
#ifndef RAFT_MEMBER_DEFRAG_H
#define RAFT_MEMBER_DEFRAG_H

#include "engine/format.h"
#include "raft/member/member.h"

/* The least that one step copies, between two commits of the store. */
#define DEFRAG_STEP_BYTES THRESHOLD(2u << 20, 512u)

struct defrag {
    bool is_running;
    bool had_room;             /* the disk was not short of space when it began */
    struct member_op *served;  /* requests that the running copy answers, linked by list_next */
    struct member_op *waiting; /* requests for the next copy; NULL unless one is running */
    struct backend_stats before;
    uint64_t began_ns;
    struct format_limit limit; /* of the running copy, if it makes the store plain; else zeros */
    /* Why the last plain copy was given up. CHOICE_PLAIN: none was. */
    enum format_choice obstacle;
};

/* Queues a MEMBER_DEFRAG op. If no defragmentation is running, one begins and takes its first
 * step. */
void defrag_request(struct member *m, struct member_op *op);
/* Begins a defragmentation and takes its first step. None may be running. */
void defrag_begin(struct member *m);
/* Takes the next step of the running defragmentation, after a commit of `committed_bytes`. A
 * failure is logged, and leaves the store as it was. */
void defrag_step(struct member *m, size_t committed_bytes);
/* Cancels the running defragmentation, if any, and answers all requests with `e`. */
void defrag_cancel(struct member *m, enum err e);

#endif
