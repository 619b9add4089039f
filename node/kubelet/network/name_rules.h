/* name_rules.h - the way from pods to this host's name server.
 *
 * What        The server's addresses on the loopback link, the rules that lead port 53 there, and
 *             the address that new pods get. They are needed with any pod network.
 * Callers     pod_network.c, the command `node`.
 * Thread      the loop's. A function that returns an error returns NULL on success.
 * Invariants  No pod gets an address, and no Node becomes an endpoint, before its rule is written.
 */
#ifndef NODE_KUBELET_NETWORK_NAME_RULES_H
#define NODE_KUBELET_NETWORK_NAME_RULES_H

#include "node/kubelet/network/pod_network.h"

struct name_rules; /* opaque */

/* Returns the fixed DNS address that pods get when they do not get the address of the Service
 * kube-dns. It is of the family of the first pod range, because a Node that joined before a second
 * family was added has only that one. */
const char *name_rules_fixed_address(const char *const *ranges);

/* Call it as soon as the kubelet has started, so that no pod gets a wrong address meanwhile. */
void name_rules_prepare(const struct pod_network_config *config, struct kubelet *k);
/* The arguments are borrowed until name_rules_destroy. `changed` is called when the caller has to
 * write the rules again. This module also sets the kubelet's clusterDNS, unless the user has set
 * it. */
struct name_rules *name_rules_start(const struct pod_network_config *config, struct kubelet *k,
                                    void (*changed)(void *arg), void *arg);
/* Call it after the pool's tasks have returned, and the kubelet has stopped. */
void name_rules_destroy(struct name_rules **rules);

/* To bring the rules up to date, call the next three functions in this order, and write the chains
 * to the kernel before the third. */
MUST_CHECK const char *name_rules_add_addresses(const struct name_rules *rules, struct arena *a);
/* Append whole chains of a table of the family inet. */
void name_rules_chains(struct name_rules *rules, struct arena *a, struct bytes *out);
void name_rules_note_written(struct name_rules *rules);

/* The server's address in the node's pod range, or "". It is valid until the caller suspends. */
const char *name_rules_gateway(const struct name_rules *rules, bool ipv6);

/* Remove the name server's addresses from the loopback link, if they are there. */
void name_rules_remove_addresses(void);

#endif
