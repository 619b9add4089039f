/* halt.h - stop the pods for a reboot, so that they run again after it.
 *
 * What        Ordinary pods stop before the critical ones, and users of volumes before the pods that
 *             may serve them. Unlike in shutdown.h, no pod is failed for it. See
 *             cluster/README.md, "Reboots", and node/kubelet/README.md, "Volumes".
 * Callers     the command `node`, before it stops its name server and its proxy.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_HALT_H
#define NODE_KUBELET_HOUSEKEEPING_HALT_H

#include "node/kubelet/kubelet.h"

/* Each pod has its own grace period, up to these. */
#define HALT_ORDINARY_S 45
#define HALT_CRITICAL_S 10
#define HALT_SLACK_S 5 /* after each of them, for kills, sandboxes and statuses */

/* What decides a pod's place in the order. */
struct halt_rank {
    int64_t priority;
    bool is_critical;
    bool is_privileged; /* as drivers and most servers of storage have to be */
    bool needs_server;  /* see node_volumes_need_server */
};

struct halt_rank halt_rank_of(const struct kubelet *k, struct arena *a, const struct val *pod);
/* Whether `pod` has to run until the volumes of `user` are released. It has no cycles. */
bool halt_may_serve(struct halt_rank pod, struct halt_rank user);

/* The kubelet starts no container afterwards, so the caller has to stop it. */
void halt_pods(struct kubelet *k, struct task *task);

#endif
