/* dns_service.h - the Service kube-dns of a cluster whose nodes each have a name server.
 *
 * What        Charts name that Service. An endpoint cannot have a link-local address, so it has
 *             none, and each node translates its address itself.
 * Callers     pod_network.c.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_KUBELET_NETWORK_DNS_SERVICE_H
#define CONTROLLERS_KUBELET_NETWORK_DNS_SERVICE_H

#include "controllers/client/client.h"

#define DNS_SERVICE_NAMESPACE "kube-system"
#define DNS_SERVICE_NAME "kube-dns"

/* Returns NULL, or the fault. A cluster whose services are IPv6 gets none. */
MUST_CHECK const char *dns_service_create(struct kube_client *client, struct task *task,
                                          struct arena *a);
/* The IPv4 address of the Service, unless that is NULL or belongs to somebody else. */
const char *dns_service_address(struct arena *a, const struct val *service);

#endif
