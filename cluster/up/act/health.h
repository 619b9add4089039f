/* health.h - whether this host is up: its server has a leader, and its node renews its Lease.
 *
 * What        A Lease has the time of the node's own clock, so other hosts' clocks do not matter.
 * Callers     `up`, beside the supervisor's process.
 * Thread      the main task.
 */
#ifndef CLUSTER_UP_ACT_HEALTH_H
#define CLUSTER_UP_ACT_HEALTH_H

#include "cluster/host/act/host.h"
#include "cluster/host/state.h"

#define HEALTH_WAIT_MS 45000u /* after the unit is ready; longer than a failover of the node */

/* Ask once. Returns NULL, or what is missing. Sets *is_certain if waiting cannot help. */
MUST_CHECK const char *health_check(struct arena *a, const struct host *host,
                                    const struct host_identity *identity, bool runs_node,
                                    bool *is_certain);
/* Ask until all is well, for HEALTH_WAIT_MS. *is_certain: a process has ended with an error. */
MUST_CHECK const char *health_await(struct arena *a, const struct host *host,
                                    const struct host_identity *identity, bool *is_certain);
/* The error that has last ended the server, the node or the supervisor; NULL when there is none. */
const char *health_last_error(struct arena *a, const struct host *host);
/* Let this process keep its crash reports as `command`. */
void health_keep_crashes(struct arena *a, const struct host *host, const char *command);
/* The same, and let it note its error. The supervisor also drops all earlier notes of errors. */
void health_note_errors(struct arena *a, const struct host *host, const char *command);

#endif
