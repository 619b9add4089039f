/* supervisor.h - keep this host's server and node running, as controllers/cluster/host/supervise.h decides.
 *
 * What        It reads the state, reaps the children, asks the servers, and does each plan.
 * Callers     the commands `up` and `server`.
 * Thread      the main task.
 */
#ifndef CONTROLLERS_CLUSTER_HOST_ACT_SUPERVISOR_H
#define CONTROLLERS_CLUSTER_HOST_ACT_SUPERVISOR_H

#include "controllers/cluster/host/act/host.h"

struct supervisor_config {
    bool only_node;                    /* this process is the server */
    const char *node_flag;             /* one more for the node; may be NULL */
    void (*ready)(struct logger *log); /* may be NULL */
};

struct supervisor_end {
    int status;  /* for the process; 0: it was told to stop */
    bool failed; /* the server has not got through its first start */
};

/* Run until the host is stopping, or the supervisor gives up. The children are stopped then. */
struct supervisor_end supervisor_run(const struct host *host, struct supervisor_config config);

#endif
