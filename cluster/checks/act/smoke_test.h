/* smoke_test.h - the smoke test of a node: starts a test pod, and checks what it can reach.
 *
 *        name server ◄─┐             ┌─► a second sandbox: the host has to forward
 *                      ├── sandbox ──┤
 *   the API's Service ◄┘             └─► pods of other hosts
 *
 * What        The facts for the last check of cluster/checks/checks.h.
 * Callers     node_checks.c.
 * Thread      the loop's, in a task.
 * Invariants  Packets go only to the cluster's own addresses. Pods of other hosts are probed at a
 *             port that is normally closed, so that their kernel answers and not a user's program.
 */
#ifndef CLUSTER_CHECKS_ACT_SMOKE_TEST_H
#define CLUSTER_CHECKS_ACT_SMOKE_TEST_H

#include "base/ip.h"
#include "cluster/checks/checks.h"
#include "controllers/client/client.h"
#include "node/kubelet/kubelet.h"
#include "node/kubelet/network/filters.h"
#include "node/netlink/nft.h"

/* remote_pods.c finds pods on other hosts that a test pod should be able to reach: one running pod
 * on each of a few Ready nodes, outside the namespaces that have a NetworkPolicy. A node may list
 * pods only in a cluster that enforces policies. In any other, it takes the endpoints of Services
 * instead. */

#define REMOTE_PODS_MAX 3u

struct remote_pods {
    struct remote_pod {
        const char *node;
        struct ip address;
    } items[REMOTE_PODS_MAX];
    size_t n;
    bool has_other_nodes;
};

/* It reads one page of pods and a few Nodes, whatever the size of the cluster. */
struct remote_pods remote_pods_find(struct task *task, struct arena *a, struct kube_client *reader,
                                    const char *own_node);

/* test_pods.c runs the test pods. They are sandboxes without containers, created directly through
 * CRI. They have no Pod object, so no admission, quota or NetworkPolicy applies. They lack a pod's
 * labels, so no kubelet takes them for foreign or orphaned pods. They are found by
 * SANDBOXES_LABEL. */

#define SANDBOXES_LABEL "pintle.check"
#define SANDBOXES_MAX 2u

/* What is needed to start and remove test pods. `runtime` is not the kubelet's own channel, because
 * that stops before the test pods could be removed. */
struct sandbox_maker {
    struct kubelet *kubelet;
    struct rpc_channel *runtime;
    struct task *task;
    struct arena *arena;
    const bool *stopping;
};

struct sandbox {
    const char *const *ips;
    /* Owned: a descriptor of its network namespace. It is -1 if the runtime hides that namespace,
     * or emulates a network in it. */
    int network;
};

/* Removes earlier test pods, and starts `n` new ones concurrently. Returns the first error, or
 * NULL. The caller has to call sandboxes_remove afterwards in either case. */
MUST_CHECK const char *sandboxes_start(const struct sandbox_maker *maker, bool on_host_network,
                                       struct sandbox *sandboxes, size_t n);
/* Removes all test pods from the runtime, including those that a killed process has left. Returns
 * an error, or NULL. */
MUST_CHECK const char *sandboxes_remove(const struct sandbox_maker *maker);

/* smoke_test.c */

struct service_proxy;

struct smoke_test_setup {
    struct kube_client *reader;
    const struct service_proxy *proxy; /* NULL: an add-on serves Services */
    const char *cni_dir;               /* NULL: an add-on connects the pods */
    bool has_corefile;
    bool has_default_dns; /* the pods' DNS address is the node's default, and not set by a flag */
    struct filters_need filters;
    struct nft_listener *rules; /* its pending change is consumed just before the probes are sent */
};

/* Runs the smoke test. Once *maker->stopping is set it returns early, and the result is then
 * meaningless. The caller has to remove the sandboxes. */
struct smoke_test_facts smoke_test_run(const struct sandbox_maker *maker,
                                       const struct smoke_test_setup *setup);

#endif
