/* child_watch.h - a parent's watchdog for the successive child processes of one command.
 *
 * What        It gives each child a page of shared memory for its heartbeat (base/pulse_page.h),
 *             aborts a child that hangs, and records how each one has ended. The caller reaps the
 *             children, and starts the next. See base/README.md, "Children that end or hang".
 * Callers     the supervisor, the node and the server, for their children.
 * Thread      the loop's.
 * Invariants  The watch sends signals to the child's pid, which may be reused once the child is
 *             reaped. So the caller calls child_watch_release in the same loop iteration in which
 *             it reaps the child.
 */
#ifndef CLUSTER_HOST_ACT_CHILD_WATCH_H
#define CLUSTER_HOST_ACT_CHILD_WATCH_H

#include "api/task/child.h"
#include "base/pulse_page.h"
#include "cluster/host/act/host.h"

struct child_watch; /* opaque */

/* The watch borrows `host` and `process` until child_watch_close. */
struct child_watch *child_watch_open(const struct host *host, const char *process);
void child_watch_close(struct child_watch **watch);

/* The page that is shared with the child. It lasts until child_watch_close, and any thread may use
 * its atomic fields. */
struct pulse_page *child_watch_page(struct child_watch *watch);
/* What the child is working on, as a printable copy of the page's `work`. */
const char *child_watch_work(const struct child_watch *watch, struct arena *a);

/* Start a child as task_spawn_sharing does, with the page as its first shared file, and watch
 * it. */
MUST_CHECK int child_watch_spawn(struct child_watch *watch, struct task_launch launch, pid_t *pid);
/* Stop watching the child, which has been reaped or is about to be stopped. */
void child_watch_release(struct child_watch *watch);
/* Add the released child's wait status to its exit record, unless it exited with 0 or was told to
 * stop. Returns true if the exit was recorded and the process keeps ending. */
bool child_watch_note_end(struct child_watch *watch, int status);
/* The same for a start that has failed with this errno. */
bool child_watch_note_failure(struct child_watch *watch, int error);

#endif
