/* report.h - the Node, its status and its Lease.
 *
 * What        Three periodic tasks: ask the runtime how it is, register and update the Node, renew the
 *             Lease. They keep the changing fields of node_facts up to date.
 * Callers     kubelet.c; eviction and volumes wake it.
 * Thread      the loop's.
 * Invariants  A Node that is deleted under a running kubelet is not registered again.
 */
#ifndef NODE_KUBELET_CLUSTER_REPORT_H
#define NODE_KUBELET_CLUSTER_REPORT_H

#include "node/kubelet/kubelet.h"

/* Start the three tasks. It suspends until it has asked the runtime for its status once. */
void node_report_start(struct kubelet *k, struct task *task, struct arena *a);
void node_report_destroy(struct kubelet *k);
/* Have the Node's status checked soon, because something in it may have changed. */
void node_report_wake(struct kubelet *k);

#endif
