/* host.h - what the name server's core needs from outside.
 *
 * What        Files, clusters and other name servers, as a table of functions.
 * Callers     outside.c fills it with the real things; tests bring their own.
 * Thread      the loop's.
 */
#ifndef NODE_DNS_HOST_H
#define NODE_DNS_HOST_H

#include "api/kube/object/val.h"
#include "api/tls/context.h"
#include "base/log.h"
#include "base/metrics.h"
#include "node/dns/message.h"

struct dns_view;   /* view.h */
struct dns_query;  /* plugin.h */
struct dns_custom; /* custom.h */

struct dns_peer {
    struct ip ip;
    uint16_t port;
    const char *interface; /* the link of a link-local address; else NULL */
    SSL_CTX *tls;          /* borrowed; NULL for plain DNS */
    const char *tls_name;  /* the name that its certificate must have; NULL: its address */
};

/* Which cluster to watch. If `kubeconfig` and `endpoint` are NULL, it is the one that the server
 * runs in. */
struct dns_cluster_address {
    const char *kubeconfig, *endpoint;
    const char *labels; /* a selector for Services, slices and pods */
    bool wants_slices, wants_pods;
};

struct dns_host {
    struct logger *log; /* may be NULL */
    struct metrics *metrics;
    const struct clock *clock;
    char name[DNS_LABEL_BYTES_MAX + 2]; /* this machine's host name */
    uint64_t random;                    /* state for dns_random */
    size_t n_configs;                   /* configurations that are loaded and not yet freed */
    const struct dns_custom *custom;    /* limits what a Corefile may use; may be NULL */
    size_t custom_bytes;                /* what this load has used of DNS_CUSTOM_BYTES_MAX */

    /* The text of a file, or NULL. A change of a `watched` file loads the configuration again. */
    const char *(*read)(struct dns_host *host, struct arena *a, const char *path, bool watched,
                        struct err_ctx *ec);
    /* A list of the paths that match a pattern. */
    struct val *(*find)(struct arena *a, const char *pattern);
    /* Returns the watched objects of a cluster, or NULL on failure. The view outlives the
     * configuration that asks for it. */
    const struct dns_view *(*cluster)(struct dns_host *host,
                                      const struct dns_cluster_address *address,
                                      struct err_ctx *ec);
    /* As tls_context_create. */
    enum err (*create_tls)(const struct tls_context_config *c, SSL_CTX **out, struct err_ctx *ec);
    /* Send the query's request to `peer`, and suspend its task until the matching reply has come.
     * On failure it returns NULL with errno set. */
    struct dns_message *(*exchange)(struct dns_host *host, const struct dns_query *query,
                                    const struct dns_peer *peer, bool tcp, uint64_t timeout_ms);
};

#endif
