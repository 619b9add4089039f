/* own_log.h - which writes this host's log holds, and when the last of them was made.
 *
 * What        A write is an entry that changes keys, users or roles. Elections, notes, compactions
 *             and the ends of leases are none, because a cluster makes those without any client.
 *             Nothing is locked or changed, so the member may run meanwhile.
 * Callers     join.c, restore.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_UP_OWN_LOG_H
#define TOOLS_PINTLE_UP_OWN_LOG_H

#include "tools/pintle/up/host.h"

/* Read the log of `data`. The result's time is by this host's clock. */
struct local_log own_log_read(struct host *h, const struct local_data *data);

#endif
