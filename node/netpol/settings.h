/* settings.h - what the rules of NetworkPolicy need to know about the node.
 *
 * What        Plain values. Strings are borrowed.
 * Callers     this folder, and the pod network.
 * Thread      any.
 */
#ifndef NODE_NETPOL_SETTINGS_H
#define NODE_NETPOL_SETTINGS_H

#include <netinet/in.h>
#include <stdint.h>

/* A label that the API would refuse, for a pod whose own are lost. Any policy of its namespace may
 * select it, so each one isolates it and none allows it anything. */
#define NETPOL_UNKNOWN_LABELS "?"

struct netpol_settings {
    const char *node_name;
    /* The IPv4 and the IPv6 address of the node's name server, which policies treat as a pod of
     * kube-dns. */
    const char *dns_addresses[2];
    /* The name server's addresses in the node's pod range, or "". An ipBlock that has one of them
     * allows DNS too. */
    char dns_gateways[2][INET6_ADDRSTRLEN];
    uint16_t dns_port; /* the port to which queries for port 53 are redirected */
    /* A pattern for the routed links of pods, whose source addresses are checked; may be NULL. */
    const char *pod_links;
};

#endif
