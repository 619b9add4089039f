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
    /* Of the node's name server, which counts as a pod of kube-dns: IPv4, then IPv6. */
    const char *dns_addresses[2];
    char dns_gateways[2][INET6_ADDRSTRLEN]; /* an ipBlock may name these instead; may be "" */
    uint16_t dns_port;                      /* its port 53, after translation */
    /* A pattern for the routed links of pods, whose source addresses are checked; may be NULL. */
    const char *pod_links;
};

#endif
