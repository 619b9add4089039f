/* reset.h - the plan of `reset`: this host leaves its cluster, and keeps nothing of it.
 *
 * What        The cluster is asked to remove the host before anything else happens, so a refusal
 *             changes nothing. A reset that was cut short continues without asking again.
 *             Backups have the cluster's keys, but may be its last copy. So they are deleted only
 *             if a quorum confirms the removal.
 * Callers     the command.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_MEMBERS_RESET_H
#define CLUSTER_MEMBERS_RESET_H

#include "cluster/host/action.h"

struct host_plan reset_plan(const struct host_state *state, bool force);
/* The plan that only stops the host, and removes its pods and their network. `up` brings the host
 * back. */
struct host_plan reset_plan_keeping_data(const struct host_state *state, bool force);
/* Whether there is anything to reset. */
bool reset_is_needed(const struct host_state *state);
/* Whether all those files could be read that say whether the host is in a cluster, and under which
 * name. */
bool reset_knows_standing(const struct host_state *state);

#endif
