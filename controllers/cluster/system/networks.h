/* networks.h - the addresses that this host needs, for controllers/cluster/record/ranges.h.
 *
 * What        The kernel's addresses and routes, and the addresses of the cluster's hosts.
 * Callers     `up`.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLUSTER_SYSTEM_NETWORKS_H
#define CONTROLLERS_CLUSTER_SYSTEM_NETWORKS_H

#include "api/kube/object/val.h"
#include "controllers/cluster/record/ranges.h"

/* Its subnets, routes and name servers. */
struct network_use *networks_of_host(struct arena *a);
/* The addresses of the record's servers and of a NodeList. Either may be NULL. */
struct network_use *networks_of_cluster(struct arena *a, const struct cluster_record *record,
                                        const struct val *nodes);

#endif
