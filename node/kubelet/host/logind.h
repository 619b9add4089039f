/* logind.h - systemd-logind's inhibitor locks, over the system bus.
 *
 * What        One lasting connection of bus.h.
 * Callers     housekeeping/shutdown.c.
 * Thread      the loop's, in one task. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_HOST_LOGIND_H
#define NODE_KUBELET_HOST_LOGIND_H

#include "api/task/task.h"
#include "base/text.h"

struct logind; /* opaque */

/* Borrows `task` and `a` until logind_close, which is needed after an error too. */
MUST_CHECK const char *logind_open(struct task *task, struct arena *a, struct logind **out);
void logind_close(struct logind **logind);

/* Ask for how long logind lets an inhibitor lock delay a shutdown. */
MUST_CHECK const char *logind_delay_max(struct logind *logind, uint64_t *us);
/* Have logind read its configuration again. */
MUST_CHECK const char *logind_reload(struct logind *logind);
/* Delay a shutdown until the caller closes *lock. */
MUST_CHECK const char *logind_inhibit(struct logind *logind, int *lock);
/* Suspend until a shutdown has begun, or until it is called off. */
MUST_CHECK const char *logind_await(struct logind *logind, bool shutdown);

#endif
