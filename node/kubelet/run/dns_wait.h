/* dns_wait.h - the pods of this node, as its DNS sees them.
 *
 * What        A sandbox keeps its resolv.conf, so none is made until the address for DNS is known.
 * Callers     name_rules.c, sandbox.c.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_RUN_DNS_WAIT_H
#define NODE_KUBELET_RUN_DNS_WAIT_H

#include "node/kubelet/kubelet.h"

struct follower;
struct pod_job;

/* Make new sandboxes wait until `until_ms` on the loop's clock. A call with 0 ends the wait. */
void pods_hold_sandboxes(struct kubelet *k, uint64_t until_ms);
void pod_job_await_dns(struct pod_job *job);
/* All Services, with spec.clusterIP. May be NULL. */
const struct follower *pods_services(const struct kubelet *k);

#endif
