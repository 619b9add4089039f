/* self_check.h - what a host can see of its own disk and processes.
 *
 * What        Free space, volumes that are not mounted, and the errors that ended its processes.
 * Callers     inspect.c for this host, and server/report.c for the others.
 * Thread      the arena's owner.
 */
#ifndef TOOLS_LIB_HOST_SELF_CHECK_H
#define TOOLS_LIB_HOST_SELF_CHECK_H

#include "controllers/hosts/report.h"
#include "tools/lib/host/host.h"

/* What cannot be read stays empty. */
struct host_health host_self_check(struct arena *a, const struct host *host);

#endif
