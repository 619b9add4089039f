/* effort.h - the work budget, which keeps a long request from blocking an event loop.
 *
 * What        Code whose cost grows with the data reports that cost, called effort, as it goes.
 *             When it has spent the budget of one step, about a millisecond, one of two things
 *             happens. If it runs as a job, which is a coroutine, it pauses, and its owner resumes
 *             it later. Otherwise it gives up with ERR_BUSY, so that its caller can repeat it on a
 *             worker. Work whose effort pointer is NULL has no budget, and runs to its end.
 * Callers     engine; raft/member runs entries and long calls as jobs, and api/store the workers' reads.
 * Thread      one at a time. A paused job may go on in another thread.
 * Invariants  Effort is counted, not timed, so a seed of the simulator repeats every pause.
 *             Code that spends effort must hold no lock, because it may pause there. Only a job on
 *             a worker may pause with a read transaction open.
 * Source      engine/README.md, "Large requests"
 */
#ifndef ENGINE_EFFORT_H
#define ENGINE_EFFORT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/rare.h"

/* The budget of one step. Its unit is the cost of looking at one key of the index, about 20 ns. The
 * constants below give other costs in that unit. */
#define EFFORT_STEP THRESHOLD(32768u, 96u)
#define EFFORT_CHANGE 32u          /* to put or delete a key, or to begin an operation */
#define EFFORT_LOOKUP 8u           /* to find a record, a permission or a lease's key */
#define EFFORT_LEAF 32u            /* to pass a leaf of the index */
#define EFFORT_BYTES_PER_UNIT 128u /* checking and copying this many bytes costs one unit */

struct effort {
    size_t left; /* the budget that remains in this step */
    /* the stack of the job; NULL: there is no job, so the work gives up */
    struct task_stack *stack;
    bool is_cancelled; /* the job was cancelled, so the work gives up instead of pausing */
};

/* A budget for work that runs directly on a loop, and gives up after one step. */
static inline struct effort effort_brief(void)
{
    return (struct effort){.left = EFFORT_STEP};
}

bool effort_end_step(struct effort *effort); /* only for effort_spend */

/* Count `units` of work. If that uses up the step, a job pauses here. Returns false if the caller
 * must give up with ERR_BUSY, which in a job happens only after paced_job_cancel. */
static inline bool effort_spend(struct effort *effort, size_t units)
{
    if (effort == NULL) {
        return true;
    }
    if (units < effort->left) {
        effort->left -= units;
        return true;
    }
    return effort_end_step(effort);
}

/* Like qsort, but spends effort, and so may pause. Returns false if it has given up, which leaves
 * the items in an arbitrary order. */
MUST_CHECK bool effort_sort(struct effort *effort, void *items, size_t n, size_t item_bytes,
                            int (*compare)(const void *a, const void *b));

/* A job: a function that runs on a stack of its own, one step at a time. Zero-initialize it. One
 * struct can run many functions in turn, and reuses its stack. */
struct paced_job {
    bool is_paused;
    /* Private. */
    struct effort effort;
    void (*run)(void *arg, struct effort *effort);
    void *arg;
};

/* Start or resume the job, and run it for one step. Both return true if its function has returned,
 * and false if it has paused. */
bool paced_job_start(struct paced_job *job, void (*run)(void *arg, struct effort *effort),
                     void *arg);
bool paced_job_resume(struct paced_job *job);
/* Free the job's stack. A paused job first runs to its end, because abandoning it would leak what
 * it holds and leave its changes half done. */
void paced_job_deinit(struct paced_job *job);
/* Like paced_job_deinit, but effort_spend returns false from now on, so a paused job ends quickly.
 * Use it only for jobs that change nothing. */
void paced_job_cancel(struct paced_job *job);

#endif
