/* self_check.h - what a host can see of its own disk and processes.
 *
 * What        Free space, volumes that are not mounted, and the errors that ended its processes.
 * Callers     inspect.c for this host, and server/report.c for the others.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLUSTER_SYSTEM_SELF_CHECK_H
#define CONTROLLERS_CLUSTER_SYSTEM_SELF_CHECK_H

#include "controllers/cluster/host/act/host.h"
#include "controllers/cluster/status/report.h"

/* What cannot be read stays empty. */
struct host_health host_self_check(struct arena *a, const struct host *host);

#endif
