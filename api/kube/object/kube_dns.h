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
#define KUBE_DNS_CUSTOM "coredns-custom" /* a ConfigMap */
#define KUBE_DNS_FIXED "169.254.20.10"   /* each host's name server, as with NodeLocal DNSCache */
/* Its second address, if a range is IPv6. Pods could not route to a link-local one. */
#define KUBE_DNS_FIXED6 "fd69:254:20::10"
#define KUBE_DNS_PORT 53
#define KUBE_DNS_METRICS_PORT 9153

#define KUBE_DNS_OWNER_LABEL "app.kubernetes.io/managed-by" /* of the Service */
#define KUBE_DNS_OWNER "pintle-node"
/* Of the Endpoints and their mirrored slices. The endpoints controller puts its own name there. */
#define KUBE_DNS_WRITER_LABEL "endpoints.kubernetes.io/managed-by"
#define KUBE_DNS_WRITER "pintle-dns"
/* A node has this annotation while it answers at its kube_dns_gateway. */
#define KUBE_DNS_NODE_ANNOTATION "pintle/dns-endpoint"

/* Both accept NULL. */
bool kube_dns_is_built_in(const struct val *service);
bool kube_dns_wrote(const struct val *endpoints_or_slice);
/* The first address of the Node's pod range of this family, "IPv4" or "IPv6". The built-in network
 * gives it to no pod. NULL without a range that an endpoint may be in. */
const char *kube_dns_gateway(struct arena *a, const struct val *node, const char *family);
/* A list of the names, protocols and numbers, in the form of both a Service and Endpoints. */
struct val *kube_dns_ports(struct arena *a, bool with_metrics);

#endif
