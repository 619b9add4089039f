/* hang.h - whether a child hangs, and what its parent does then.
 *
 * What        It adds up the time in which the child's loop could have turned and has not.
 *             See docs/decisions/0123-parents-notice.md.
 * Callers     cluster/host/act/child_watch.c.
 * Thread      any.
 */
#ifndef CLUSTER_HOST_HANG_H
#define CLUSTER_HOST_HANG_H

#include <stdint.h>

#define HANG_LOOK_MS 1000u /* between two steps */
#define HANG_ABORT_MS 60000u
#define HANG_KILL_MS 5000u /* after the abort */

/* Of a process: the last one that applies to any of its threads. */
enum hang_state {
    HANG_SLEEPS, /* or a signal has stopped it */
    HANG_RUNS,   /* or it waits for a CPU */
    HANG_IS_HELD /* by a disk or a debugger */
};

struct hang_look {
    uint64_t now_ms;    /* monotonic, and above 0 */
    uint64_t late_beat; /* when the overdue beat was due; 0: none is, and the rest is unset */
    enum hang_state state;
    uint64_t cpu_ms; /* of all its threads so far */
};

/* It is zeroed for each new child. */
struct hang_watch {
    struct hang_look last;
    uint64_t still_ms;
    uint64_t aborted_ms; /* 0: it was not aborted */
};

enum hang_verdict { HANG_WAIT, HANG_ABORT, HANG_KILL };

enum hang_verdict hang_step(struct hang_watch *watch, struct hang_look look);
/* For the letter in /proc/PID/task/TID/stat. */
enum hang_state hang_state_of(char letter);

#endif
