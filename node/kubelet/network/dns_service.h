/* dns_service.h - create, complete and remove the built-in Service kube-dns.
 *
 * What        A Service without a selector, which each node redirects to its own name server. One
 *             that somebody else has made or taken over is never touched.
 * Callers     the server; a node beside a plain server.
 * Thread      the loop's, in a task.
 */
#ifndef NODE_KUBELET_NETWORK_DNS_SERVICE_H
#define NODE_KUBELET_NETWORK_DNS_SERVICE_H

#include "controllers/client/client.h"

struct dns_service_options {
    bool is_on; /* the built-in `kube-dns` is on */
    /* The built-in `dns-service` is on, so the Service gets CoreDNS's labels and a port for
     * metrics. */
    bool is_usual;
    /* Whether this caller may create the Service. If not, the nodes create it when their pods use
     * it. */
    bool may_create;
    const char *ranges; /* the Service CIDRs, separated by commas; may be NULL */
};

/* Returns NULL, or the error. */
MUST_CHECK const char *dns_service_reconcile(struct kube_client *client, struct task *task,
                                             struct arena *a, struct dns_service_options options);

#endif
