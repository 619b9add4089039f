/* netpol.h - NetworkPolicy on one node.
 *
 * What        policies, namespaces, pods ──► model ──► ruleset ──► one nft transaction
 *             Namespaces and the pods of other nodes are watched only while a rule needs them.
 *             See node/README.md, "NetworkPolicy".
 * Callers     the pod network and the kubelet.
 * Thread      the loop's.
 * Invariants  Nothing is programmed from incomplete lists. The rules outlive the process, and a
 *             copy repairs them while the lists are incomplete.
 */
#ifndef NODE_NETPOL_NETPOL_H
#define NODE_NETPOL_NETPOL_H

#include "api/task/task.h"
#include "controllers/client/client.h"
#include "controllers/frame/cache.h"
#include "node/netpol/settings.h"

/* What it points to is borrowed until netpol_destroy. The callbacks must not suspend. */
struct netpol_config {
    struct kube_client *client; /* used only for reading */
    struct task_pool *tasks;
    struct nft_watch *nft;
    struct netpol_settings settings;
    /* This node's pods, with their addresses in status.podIPs. False: they are not known yet. */
    bool (*list_pods)(void *arg, struct arena *a, struct objects *out);
    /* Called when the error changes. An `error` of NULL means that all policies are in force. */
    void (*report)(void *arg, const char *error);
    void *arg;
};

struct netpol; /* opaque */

struct netpol *netpol_start(const struct netpol_config *config);
/* Call it after the pool's tasks have returned. Accepts NULL. */
void netpol_destroy(struct netpol **netpol);
/* Remove the rules, if there are any. */
MUST_CHECK enum err netpol_remove(struct task *task, struct err_ctx *ec);

/* Change one of the settings' dns_gateways. */
void netpol_set_dns_gateway(struct netpol *netpol, bool ipv6, const char *address);
/* Call it when list_pods may give another answer. Returns a ticket, a rising number with which
 * netpol_covers can tell whether this change has reached the kernel. Accepts NULL. */
uint64_t netpol_pods_changed(struct netpol *netpol);
/* Whether no policy selects the pod, or the kernel has its rules as of the ticket. */
bool netpol_covers(const struct netpol *netpol, const struct val *pod, uint64_t ticket);
/* Get the newest ticket, and the newest one whose rules are in the kernel. During an error both are
 * the newest, because otherwise no address would be freed, and even pods that no policy selects
 * would run out of them. */
void netpol_tickets(const struct netpol *netpol, uint64_t *newest, uint64_t *programmed);
/* Returns false only if the cluster is known to have no NetworkPolicy. */
bool netpol_may_have_policies(const struct netpol *netpol);
const struct netpol_settings *netpol_settings(const struct netpol *netpol);
/* End the tracked flows from and to a list of addresses. Callers that come during one pass over the
 * flows share the next. A failure is reported as an error. */
void netpol_end_flows(struct netpol *netpol, struct task *task, struct arena *a,
                      const struct val *addresses);

/* Suspend until the node knows the policies of the pod's namespace as of the pod's resourceVersion.
 * Returns false at the deadline, or once *canceled is set. */
MUST_CHECK bool netpol_catch_up(struct netpol *n, struct task *task, struct arena *a,
                                const struct val *pod, uint64_t deadline_ms, const bool *canceled);

#define NETPOL_NO_ANSWER (-1)

/* Note in this node's Lease up to which revision its rules and flows follow the other nodes' pods.
 * `n` is NULL until it has started. */
void netpol_stamp_lease(const struct netpol *n, struct arena *a, struct val *lease);
/* Remove that note, so that no node waits for this one. */
void netpol_unstamp_lease(struct val *lease);
/* Read the other nodes' Leases, and return the lowest revision that netpol_stamp_lease has noted
 * there, but at most `wanted`. Nodes that are cut off do not count. Returns NETPOL_NO_ANSWER if the
 * API refuses, or if there are too many nodes to ask. */
int64_t netpol_ask_nodes(struct netpol *n, struct task *task, struct arena *a, int64_t wanted);

#endif
