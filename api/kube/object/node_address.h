/* node_address.h - the address at which a node is reached.
 *
 * What        In each IP family, the Node's first InternalIP, or else its first ExternalIP. Some
 *             clouds give a Node only external addresses.
 * Callers     everything that sends packets to a node, or shows its address.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_NODE_ADDRESS_H
#define API_KUBE_OBJECT_NODE_ADDRESS_H

#include "api/kube/object/val.h"
#include "base/ip.h"

/* A node's address in each IP family: IPv4 at the index 0, and IPv6 at 1. An absent address has
 * length 0. */
struct node_addresses {
    struct ip of[2];
    bool is_external[2];
    size_t main; /* the index of the first internal address, or else of the first external one */
};

/* `node` may be NULL. */
struct node_addresses node_addresses_of(const struct val *node);
/* Returns the node's main address (node_addresses.main) as text, or "" when the Node has none. */
const char *node_address_text(struct arena *a, const struct val *node);

#endif
