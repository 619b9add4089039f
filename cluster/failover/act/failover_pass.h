/* failover_pass.h - the built-in `quick-failover` in a server of `up`.
 *
 * What        One task probes nodes and servers. Another takes the steps that
 *             cluster/failover/failover.h decides, so a slow write delays no probe.
 *             With the built-in off, they only remove marks that are left.
 * Callers     tools/pintle-kube/server.c, and this folder.
 * Thread      main.
 */
#ifndef CLUSTER_FAILOVER_ACT_FAILOVER_PASS_H
#define CLUSTER_FAILOVER_ACT_FAILOVER_PASS_H

#include "cluster/server/server.h"

/* Answers {"unheard": [NAME...]}: the targets for which this server does not vouch. */
#define ROUTE_UNHEARD "/pintle/v1/unheard"

/* After host_server_start. Its tasks end with the task pool. It does nothing without `up`. */
void server_failover_start(struct host_server *server, struct kube_serve *serve,
                           struct metrics *metrics);
/* These two accept NULL. `record` is borrowed. */
void server_failover_follow(struct server_failover *failover, const struct cluster_record *record);
void server_failover_destroy(struct server_failover **failover);

#endif
