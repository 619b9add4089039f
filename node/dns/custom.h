/* custom.h - a Corefile with parts from people who must not reach the host.
 *
 * What        The keys of a ConfigMap appear as files in DNS_CUSTOM_FOLDER. Apart from resolv.conf,
 *             no other file exists, no variable is set, and the caller chooses the addresses.
 * Callers     The caller of dns_server_start fills the struct. The functions are for this folder.
 * Thread      the loop's.
 */
#ifndef NODE_DNS_CUSTOM_H
#define NODE_DNS_CUSTOM_H

#include "node/dns/corefile.h"

#define DNS_CUSTOM_FOLDER "/etc/coredns/custom/" /* where k3s and AKS mount the ConfigMap */
#define DNS_CUSTOM_RESOLV_CONF "/etc/resolv.conf"
/* The most bytes that one load of the Corefile may read. Each use of a file or snippet counts, and
 * so do the ConfigMap's keys that an import searches. */
#define DNS_CUSTOM_BYTES_MAX (4u << 20)
#define DNS_CUSTOM_TOO_LARGE "the files are too large"

struct dns_setup;
struct dns_config;

struct dns_custom {
    const struct val *files;      /* a map from names to texts; may be NULL */
    const char *resolv_conf;      /* the real path of DNS_CUSTOM_RESOLV_CONF; may be NULL */
    const char *const *addresses; /* the addresses at which every server block listens */
    /* The list of this host's addresses. An upstream server at one of them must use a DNS port, so
     * that `forward` cannot reach the host's other services. If it is NULL, that holds for all
     * upstreams. */
    const struct val *host_addresses;
    const char *domain; /* the cluster's domain, whose names must still resolve */
    /* A map from the names of Nodes to lists of addresses, or a null value until they are known. If
     * the pointer is NULL, names of Nodes are not served. The caller may replace it at any time. */
    const struct val *nodes;
};

/* These call `read` and `find` of the host. If host->custom is set, they see only the files that it
 * allows. */
const char *dns_read(struct dns_host *host, struct arena *a, const char *path, bool watched,
                     struct err_ctx *ec);
struct val *dns_find(struct dns_host *host, struct arena *a, const char *pattern);

/* If host->custom is NULL, the following functions allow everything. */

/* Count bytes towards DNS_CUSTOM_BYTES_MAX. Returns whether the load is still within it. */
bool dns_custom_spend(struct dns_host *host, size_t bytes);
/* Whether the plugin of this directive is to be set up. One that could reach the host also makes
 * the setup fail. */
bool dns_custom_admits(struct dns_setup *s, const struct directive *d);
/* Make the setup fail if the plugin `forward` is not allowed to send to `peer`. */
void dns_custom_check_upstream(struct dns_setup *s, const struct directive *d,
                               const struct dns_peer *peer);
/* Whether the name of a Service still leads to the plugin `kubernetes`. */
bool dns_custom_keeps_cluster_names(struct dns_config *config);

#endif
