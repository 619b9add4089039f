/* remove.h - have the cluster remove a host, and find out whether it has.
 *
 * What        The caller's side of ROUTE_HOSTS.
 * Callers     the commands `remove`, `reset` and `up`.
 * Thread      the main task.
 */
#ifndef CONTROLLERS_CLUSTER_MEMBERS_ACT_REMOVE_H
#define CONTROLLERS_CLUSTER_MEMBERS_ACT_REMOVE_H

#include "controllers/cluster/host/act/host.h"

/* Returns NULL once the host is gone. A fault says that nothing has changed, or that the outcome is
 * unknown and the call can be repeated. `is_self`: only if the name is still this host's. */
MUST_CHECK const char *host_remove(struct arena *a, const struct host *host, const char *name,
                                   bool is_self);

#endif
