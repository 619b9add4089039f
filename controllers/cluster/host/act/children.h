/* children.h - the commands `server` and `node` as child processes.
 *
 * What        Each is this program again, and finds the rest of its flags in the data directory.
 * Callers     supervisor.c, execute.c.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_CLUSTER_HOST_ACT_CHILDREN_H
#define CONTROLLERS_CLUSTER_HOST_ACT_CHILDREN_H

#include <sys/types.h>

#include "controllers/cluster/host/act/host.h"
#include "controllers/cluster/system/broker.h"

#define CHILD_CLEANUP_MS 180000u
#define CHILD_EXIT_AGAIN 75 /* a server that has given up root asks for a new start */

/* Both end with this process. `members` is for --initial-cluster; it and `flag` may be NULL.
 * *broker, which serves the last server, is replaced. */
MUST_CHECK const char *child_start_server(struct arena *a, const struct host *host,
                                          const char *members, struct broker **broker, pid_t *pid);
MUST_CHECK const char *child_start_node(struct arena *a, const struct host *host, const char *flag,
                                        pid_t *pid);
/* In the main task: remove this host's pods and network. The node is stopped. */
MUST_CHECK const char *child_clean_node(struct arena *a, const struct host *host,
                                        uint64_t timeout_ms);

#endif
