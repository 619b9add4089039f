/* proof.h - start a test pod, and see what it reaches.
 *
 *        name server ◄─┐             ┌─► a second sandbox: the host has to forward
 *                      ├── sandbox ──┤
 *   the API's Service ◄┘             └─► pods of other hosts
 *
 * What        The facts for the last check of controllers/cluster/checks/checks.h.
 * Callers     node_checks.c.
 * Thread      the loop's, in a task.
 * Invariants  Packets go only to the cluster's own addresses. No user's program gets one.
 */
#ifndef CONTROLLERS_CLUSTER_SYSTEM_PROOF_H
#define CONTROLLERS_CLUSTER_SYSTEM_PROOF_H

#include "controllers/cluster/checks/checks.h"
#include "controllers/cluster/system/sandboxes.h"
#include "controllers/kubelet/network/filters.h"
#include "controllers/netlink/nft.h"

struct service_proxy;

struct proof_setup {
    struct kube_client *reader;
    const struct service_proxy *proxy; /* NULL: an add-on serves Services */
    const char *cni_dir;               /* NULL: an add-on connects the pods */
    bool has_corefile;
    bool has_default_dns; /* the node chooses the address that its pods ask */
    struct filters_need filters;
    struct nft_listener *rules; /* its changes are taken just before the probes */
};

/* It returns early, with facts that mean nothing, once *maker->stopping is set. The caller has to
 * remove the sandboxes. */
struct proof_facts proof_take(const struct sandbox_maker *maker, const struct proof_setup *setup);

#endif
