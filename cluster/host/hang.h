/* hang.h - a watchdog's decision: whether a child process hangs, and when to abort it.
 *
 * What        The child's event loop writes a heartbeat into shared memory. While a beat is
 *             overdue, the watchdog adds up the time in which that loop could have run. Time spent
 *             waiting for a disk or a CPU does not count. See
 *             base/README.md, "Children that end or hang".
 * Callers     cluster/host/act/child_watch.c.
 * Thread      any.
 */
#ifndef CLUSTER_HOST_HANG_H
#define CLUSTER_HOST_HANG_H

#include <stdint.h>

#define HANG_LOOK_MS 1000u /* between two calls of hang_step */
#define HANG_ABORT_MS 60000u
#define HANG_KILL_MS 5000u /* from SIGABRT to SIGKILL */

/* The scheduling state of a process. If its threads differ, the state that comes last in this list
 * counts. */
enum hang_state {
    HANG_SLEEPS, /* it sleeps, or a signal has stopped it */
    HANG_RUNS,   /* it runs, or waits for a CPU */
    HANG_IS_HELD /* it waits for a disk, or a debugger holds it */
};

struct hang_look {
    uint64_t now_ms; /* monotonic, and above 0 */
    /* When the overdue heartbeat was due. 0 means that none is overdue, and then the fields below
     * are not set. */
    uint64_t late_beat;
    enum hang_state state;
    uint64_t cpu_ms; /* CPU time that all its threads have used so far */
};

/* What the watchdog remembers about one child. Zero it for each new child. */
struct hang_watch {
    struct hang_look last;
    uint64_t still_ms;
    uint64_t aborted_ms; /* 0: it was not aborted */
};

enum hang_verdict { HANG_WAIT, HANG_ABORT, HANG_KILL };

enum hang_verdict hang_step(struct hang_watch *watch, struct hang_look look);
/* The state that a letter in /proc/PID/task/TID/stat stands for. */
enum hang_state hang_state_of(char letter);

#endif
