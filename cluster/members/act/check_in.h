/* check_in.h - the task that asks the servers whether this host may act under its name.
 *
 * What        The host's side of cluster/members/presence.h.
 * Callers     the supervisor.
 * Thread      the loop's.
 */
#ifndef CLUSTER_MEMBERS_ACT_CHECK_IN_H
#define CLUSTER_MEMBERS_ACT_CHECK_IN_H

#include "cluster/host/act/host.h"
#include "cluster/members/presence.h"

struct host_check_in;

/* Call it before any child starts, as it makes the host's key if there is none. It lives in the
 * host's arena. */
struct host_check_in *check_in_start(const struct host *host, const char *name, bool is_server);
enum standing check_in_standing(const struct host_check_in *check_in);
/* In the main task. It suspends until an open call has ended. Accepts NULL. */
void check_in_stop(struct host_check_in *check_in);

#endif
