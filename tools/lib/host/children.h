/* children.h - the commands `server` and `node` as child processes.
 *
 * What        Each is this program again, and finds the rest of its flags in the data directory.
 * Callers     supervisor.c, execute.c.
 * Thread      the loop's, in a task.
 */
#ifndef TOOLS_LIB_HOST_CHILDREN_H
#define TOOLS_LIB_HOST_CHILDREN_H

#include <sys/types.h>

#include "tools/lib/host/host.h"

#define CHILD_CLEANUP_MS 180000u

/* Both end with this process. `members` is for --initial-cluster; it and `flag` may be NULL. */
MUST_CHECK const char *child_start_server(struct arena *a, const struct host *host,
                                          const char *members, pid_t *pid);
MUST_CHECK const char *child_start_node(struct arena *a, const struct host *host, const char *flag,
                                        pid_t *pid);
/* In the main task: remove this host's pods and network. The node is stopped. */
MUST_CHECK const char *child_clean_node(struct arena *a, const struct host *host,
                                        uint64_t timeout_ms);

#endif
