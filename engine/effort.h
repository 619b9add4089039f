/* effort.h - how much work a loop does before it serves others.
 *
 * What        Code whose cost grows with the data spends effort as it goes. When a step's worth is
 *             spent, the work pauses if it runs as a job, and otherwise gives up, so that its caller
 *             can repeat it on a worker. Work without an effort (NULL) runs to its end.
 * Callers     engine; raft/member runs entries and long calls as jobs, and api/store the workers' reads.
 * Thread      one at a time. A paused job may go on in another thread.
 * Invariants  Effort is counted, not timed, so a seed of the simulator repeats every pause.
 *             Whoever spends effort holds no lock. Only a worker's job may hold a read of the backend.
 * Source      docs/decisions/0121-large-requests.md
 */
#ifndef ENGINE_EFFORT_H
#define ENGINE_EFFORT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/rare.h"

/* The unit is a look at one key of the index, which takes about 20 ns. */
#define EFFORT_STEP THRESHOLD(32768u, 96u)
#define EFFORT_CHANGE 32u          /* to put or delete a key, or to begin an operation */
#define EFFORT_LOOKUP 8u           /* to find a record, a permission or a lease's key */
#define EFFORT_LEAF 32u            /* to pass a leaf of the index */
#define EFFORT_BYTES_PER_UNIT 128u /* that are checked and copied */

struct effort {
    size_t left;              /* of this step */
    struct task_stack *stack; /* of its job; NULL: it gives up */
    bool is_cancelled;        /* its job gives up too */
};

/* For work on a loop that gives up after one step. */
static inline struct effort effort_brief(void)
{
    return (struct effort){.left = EFFORT_STEP};
}

bool effort_end_step(struct effort *effort); /* private */

/* false: give up with ERR_BUSY. In a job, that happens only after paced_job_cancel. */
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

/* qsort in steps. false: it has given up, and the items are in any order. */
MUST_CHECK bool effort_sort(struct effort *effort, void *items, size_t n, size_t item_bytes,
                            int (*compare)(const void *a, const void *b));

/* A function that runs on a stack of its own, one step at a time. Zero: none has run yet. */
struct paced_job {
    bool is_paused;
    /* Private. */
    struct effort effort;
    void (*run)(void *arg, struct effort *effort);
    void *arg;
};

/* Both run one step, and return whether the function has returned. */
bool paced_job_start(struct paced_job *job, void (*run)(void *arg, struct effort *effort),
                     void *arg);
bool paced_job_resume(struct paced_job *job);
/* A job cannot be abandoned, so a paused one first runs to its end. */
void paced_job_deinit(struct paced_job *job);
/* The same, but the job's effort gives up from now on. Only for jobs that change nothing. */
void paced_job_cancel(struct paced_job *job);

#endif
