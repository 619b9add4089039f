/* pod_network.h - a plain network for pods, for clusters without a network add-on.
 *
 * What        Each pod has a routed link (CNI's ptp) and an address of its Node's range.
 *             pod_routes.h leads to the ranges of other nodes. Traffic that leaves the cluster's
 *             ranges is masqueraded. It also runs host_ports.h, and node/netpol if the
 *             kubelet's settings ask for that. It repairs what the kernel announces as changed.
 *             While it is off, it removes what it has made. An error becomes a condition of the Node.
 * Callers     the command `node`.
 * Thread      the loop's.
 * Invariants  Stopping leaves the network as it is.
 */
#ifndef NODE_KUBELET_NETWORK_POD_NETWORK_H
#define NODE_KUBELET_NETWORK_POD_NETWORK_H

#include "api/kube/object/kube_dns.h"
#include "controllers/client/client.h"
#include "node/kubelet/network/dns_plan.h"

#define POD_NETWORK_NAME "pintle" /* the network's name in the CNI file */
#define POD_NETWORK_STATE "/run/pintle-ipam"
#define POD_NETWORK_LEASES POD_NETWORK_STATE "/" POD_NETWORK_NAME /* a file for each address */
#define POD_NETWORK_LINKS "veth*" /* the pods' links, as CNI's ptp names them */
#define POD_NETWORK_RANGE "10.244.0.0/16"
#define POD_NETWORK_DNS KUBE_DNS_FIXED
#define POD_NETWORK_DNS6 KUBE_DNS_FIXED6

/* What it points to is borrowed until pod_network_destroy. */
struct pod_network_config {
    struct kube_client *client; /* has an administrator's rights */
    struct task_pool *tasks;
    struct nft_watch *nft; /* the nftables watch that the whole process shares */
    const char *node_name;
    const char *const *ranges; /* valid CIDRs of all pods, one for each IP family */
    const char *cni_dir;       /* NULL: the network is off, and an add-on connects the pods */
    /* While the network is off, the folder in which its CNI file used to be. With NULL, the runtime
     * is asked. */
    const char *former_cni_dir;
    /* The network is off, but the host still uses its CNI file and routes, so they are not
     * removed. */
    bool keeps_leftovers;
    /* The port of the node's name server. Queries to port 53 are redirected to it. */
    uint16_t dns_port;
    struct dns_settings dns; /* decides which addresses lead to that name server */
    bool vxlan;              /* tunnel to the nodes outside this host's subnet */
    bool has_firewall;       /* the built-in `firewall` is on; see firewall.h */
    /* CIDRs outside the cluster that the firewall lets connect to pods. It may be NULL. */
    const char *const *pod_clients;
    const struct reserved_ports *reserved; /* ports that no hostPort may take; may be NULL */
    /* This host has joined a cluster, so it waits for the servers to give its Node pod ranges. */
    bool has_joined;
};

struct kubelet;
struct node_config;
struct pod_network; /* opaque */

/* Whether `ranges`, in the form of pod_network_config.ranges, has an IPv6 range. */
bool pod_network_has_ipv6(const char *const *ranges);

/* Tell settings->runtime_care, which has to be set, where the CNI folder is and whether the network
 * is on. Call it before the kubelet starts. */
void pod_network_prepare(const struct pod_network_config *config, struct node_config *settings);
/* `k` has been started. It is used until the pool's tasks have returned. */
struct pod_network *pod_network_start(const struct pod_network_config *config, struct kubelet *k);
/* All Nodes, with their addresses; NULL while the network is off. */
const struct follower *pod_network_nodes(const struct pod_network *network);
/* Call it after the pool's tasks have returned. */
void pod_network_destroy(struct pod_network **network);
/* Remove configuration, links, addresses, routes and rules, as far as they exist. */
void pod_network_remove(const struct pod_network_config *config, struct kubelet *k,
                        struct task *task, struct arena *a);

#endif
