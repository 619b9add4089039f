/* pulse_page.h - a page of shared memory in which a child process sends heartbeats to its parent.
 *
 * What        A sealed memory file, which the child finds as PULSE_PAGE_FD, also after an exec.
 *             See base/README.md, "Children that end or hang".
 * Callers     cluster/host/act/child_watch.c, and the commands that it starts.
 * Thread      any.
 * Invariants  The child may be of another release, so members are only appended. It may also have
 *             written anything, but it cannot shrink the file.
 */
#ifndef BASE_PULSE_PAGE_H
#define BASE_PULSE_PAGE_H

#include <stdbool.h>

#include "base/thread_pulse.h"

#define PULSE_PAGE_FD 3
#define PULSE_PAGE_WORK_BYTES 448u /* for a controller's name, a resource, a namespace and a name */

struct pulse_page {
    /* The child's heartbeat. It is zero while the child starts or stops, so that it cannot be late
     * then. */
    struct thread_pulse pulse;
    char work[PULSE_PAGE_WORK_BYTES]; /* what its loop is doing; "" if that has no name */
    /* Flags from the parent to the child. Each command defines its own bits. */
    _Atomic unsigned told;
};

/* The descriptor of a new, zeroed page; -1 sets errno. */
int pulse_page_create(void);
/* NULL unless `fd` is such a page. */
struct pulse_page *pulse_page_map(int fd);
/* Accepts NULL. */
void pulse_page_unmap(struct pulse_page **page);

/* Call it at a program's start. If the process has executed itself again, the page still has the
 * former program's last heartbeat, which the parent would soon take for a hang. */
void pulse_page_reset_own(void);
/* Lets the page's descriptor survive execve. Call it after all descriptors were marked
 * close-on-exec. It is safe in a signal handler. */
void pulse_page_keep_for_exec(void);

#endif
