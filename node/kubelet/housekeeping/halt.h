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

/* Each pod gets its own grace period, but an ordinary or a critical pod gets at most these
 * seconds. */
#define HALT_ORDINARY_S 45
#define HALT_CRITICAL_S 10
/* Extra time after each of the two periods, for killing containers, stopping sandboxes and writing
 * statuses. */
#define HALT_SLACK_S 5

/* What decides a pod's place in the order. */
struct halt_rank {
    int64_t priority;
    bool is_critical;
    bool is_privileged; /* it may then be a storage driver or server, which need privileges */
    bool needs_server;  /* it has a CSI or NFS volume, which another pod may be serving */
};

struct halt_rank halt_rank_of(const struct kubelet *k, struct arena *a, const struct val *pod);
/* Whether `pod` may be serving a volume of `user`, and so has to run until those volumes are
 * released. The relation has no cycles, so the pods cannot wait for each other forever. */
bool halt_may_serve(struct halt_rank pod, struct halt_rank user);

/* Stop all pods in that order. The kubelet starts no container afterwards, so the caller has to
 * stop the kubelet. */
void halt_pods(struct kubelet *k, struct task *task);

#endif
