/* pulse_page.h - memory that a child shares with the parent that watches it.
 *
 * What        A sealed memory file, which the child finds as PULSE_PAGE_FD, also after an exec.
 *             See docs/decisions/0123-parents-notice.md.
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
    struct thread_pulse pulse;        /* zeroed while the child starts or stops */
    char work[PULSE_PAGE_WORK_BYTES]; /* what its loop is doing; "" if that has no name */
    _Atomic unsigned told;            /* by the parent; the command gives the bits their meaning */
};

/* The descriptor of a new, zeroed page; -1 sets errno. */
int pulse_page_create(void);
/* NULL unless `fd` is such a page. */
struct pulse_page *pulse_page_map(int fd);
/* Accepts NULL. */
void pulse_page_unmap(struct pulse_page **page);

/* At a program's start: an earlier image of this process may have left a beat that would get late. */
void pulse_page_reset_own(void);
/* After all descriptors were marked close-on-exec. It is safe in a signal handler. */
void pulse_page_keep_for_exec(void);

#endif
