/* restart.h - restart from disk without a supervisor.
 *
 * What        The process executes its own program again, with the same process id, arguments
 *             and environment. The new image waits before it opens any data: the wait doubles
 *             with each restart in a row. See tools/pintle/heal/README.md.
 * Callers     tools/pintle, also inside `pintle-kube server`.
 * Thread      restart_in_place: any. The others: main, before the server's threads start.
 */
#ifndef TOOLS_PINTLE_HEAL_RESTART_H
#define TOOLS_PINTLE_HEAL_RESTART_H

#include "base/err.h"
#include "base/repair.h"

#define RESTART_WAIT_MIN_MS 100u
#define RESTART_WAIT_MAX_MS 10000u
#define RESTART_CALM_MS 60000u /* a run of this length resets the wait */

/* What the process has handed on to itself across the restart. */
struct restart {
    unsigned in_a_row;  /* restarts in a row; 0: an ordinary start */
    enum err cause;     /* OK at an ordinary start */
    const char *reason; /* the failure's text; lives as long as the process */
    uint64_t began_ms;
    /* The main thread's PR_SET_PDEATHSIG. That setting is per thread, so the thread that restarts
     * the process has to set it again. */
    int orphan_signal;
};

/* Fill `r`. After a restart, report it and wait. Returns SIGTERM or SIGINT if that signal ended
 * the wait, else 0. */
int restart_resume(struct restart *r, struct repairs *repairs);

/* End all threads at once, as a crash does, and start again. Returns only if that is impossible.
 * Uses neither the heap nor a lock, so a signal handler may call it. */
void restart_in_place(const struct restart *r, enum err cause, const char *reason);

#endif
