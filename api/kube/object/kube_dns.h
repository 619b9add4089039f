/* kube_dns.h - how the API shows the name server that runs on each node.
 *
 * What        The Service kube-dns leads to it until someone gives that a selector, or replaces it.
 *             See docs/reference/kubernetes/dns.md.
 * Callers     the node, the server, the controller dns_endpoints, and `status`.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_KUBE_DNS_H
#define API_KUBE_OBJECT_KUBE_DNS_H

#include "api/kube/object/val.h"

#define KUBE_DNS_NAMESPACE "kube-system"
#define KUBE_DNS_NAME "kube-dns"
#define KUBE_DNS_CUSTOM "coredns-custom" /* the ConfigMap with the user's own DNS configuration */
#define KUBE_DNS_FIXED "169.254.20.10"   /* each host's name server, as with NodeLocal DNSCache */
/* The name server's IPv6 address, which it also has if a range of the cluster is IPv6. It is not
 * link-local, because pods could not route to such an address. */
#define KUBE_DNS_FIXED6 "fd69:254:20::10"
#define KUBE_DNS_PORT 53
#define KUBE_DNS_METRICS_PORT 9153

/* This label, with the value KUBE_DNS_OWNER, marks the Service kube-dns as the built-in one. */
#define KUBE_DNS_OWNER_LABEL "app.kubernetes.io/managed-by"
#define KUBE_DNS_OWNER "pintle-node"
/* This label, with the value KUBE_DNS_WRITER, marks the Endpoints of the built-in name server and
 * the EndpointSlices that mirror them. The ordinary endpoints controller puts its own name
 * there. */
#define KUBE_DNS_WRITER_LABEL "endpoints.kubernetes.io/managed-by"
#define KUBE_DNS_WRITER "pintle-dns"
/* A Node has this annotation while its name server answers at the address from kube_dns_gateway. */
#define KUBE_DNS_NODE_ANNOTATION "pintle/dns-endpoint"

/* Whether the Service leads to the built-in name server, and whether the endpoints were written for
 * it. Both accept NULL. */
bool kube_dns_is_built_in(const struct val *service);
bool kube_dns_wrote(const struct val *endpoints_or_slice);
/* The first address of the Node's pod range of this family, "IPv4" or "IPv6". The built-in network
 * gives it to no pod. NULL without a range that an endpoint may be in. */
const char *kube_dns_gateway(struct arena *a, const struct val *node, const char *family);
/* Returns the name server's ports with their names, protocols and numbers, as a list that fits both
 * a Service and Endpoints. */
struct val *kube_dns_ports(struct arena *a, bool with_metrics);

#endif
