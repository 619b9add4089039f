/* supervisor.h - keep this host's server and node running, as cluster/host/supervise.h decides.
 *
 * What        It reads the state, reaps the children, asks the servers, and does each plan.
 * Callers     the commands `up` and `server`; execute.c and health.c.
 * Thread      the main task.
 */
#ifndef CLUSTER_HOST_ACT_SUPERVISOR_H
#define CLUSTER_HOST_ACT_SUPERVISOR_H

#include <sys/types.h>

#include "cluster/host/act/child_watch.h"
#include "cluster/host/act/host.h"
#include "cluster/system/broker.h"

struct supervisor_config {
    bool only_node;                    /* this process is the server */
    const char *node_flag;             /* one more for the node; may be NULL */
    void (*ready)(struct logger *log); /* may be NULL */
    bool *is_up;                       /* may be NULL; set once the host is up */
};

struct supervisor_end {
    int status;  /* for the process; 0: it was told to stop */
    bool failed; /* the server has not got through its first start */
};

/* Run until the host is stopping, or the supervisor gives up. The children are stopped then. */
struct supervisor_end supervisor_run(const struct host *host, struct supervisor_config config);

/* children.c: the commands `server` and `node` as child processes. Each is this program again, and
 * finds the rest of its flags in the data directory. */

#define CHILD_CLEANUP_MS 180000u
#define CHILD_EXIT_AGAIN 75 /* a server that has given up root asks for a new start */

struct child {
    pid_t pid;                 /* 0: not running */
    struct child_watch *watch; /* NULL: nobody watches it */
};

/* Both end with this process. `members` is for --initial-cluster; it and `flag` may be NULL.
 * *broker, which serves the last server, is replaced. */
MUST_CHECK const char *child_start_server(struct arena *a, const struct host *host,
                                          const char *members, struct broker **broker,
                                          struct child *child);
MUST_CHECK const char *child_start_node(struct arena *a, const struct host *host, const char *flag,
                                        struct child *child);
/* In the main task: remove this host's pods and network. The node is stopped. */
MUST_CHECK const char *child_clean_node(struct arena *a, const struct host *host,
                                        uint64_t timeout_ms);

#endif
