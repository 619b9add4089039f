/* dns.h - the cluster's name server.
 *
 * What        Serves what a Corefile describes: UDP and TCP ports, health checks and metrics.
 * Callers     tools/pintle-kube.
 * Thread      the loop's.
 * Invariants  A Corefile that cannot be loaded never replaces one that is being served.
 */
#ifndef NODE_DNS_DNS_H
#define NODE_DNS_DNS_H

#include "api/task/task.h"
#include "base/metrics.h"
#include "controllers/client/client.h"

struct dns_custom;

/* What it points to is borrowed until dns_server_stop. */
struct dns_server_config {
    struct task_pool *tasks;
    struct logger *log;
    struct metrics *metrics;
    const char *corefile_path;
    const char *corefile_text; /* the Corefile itself, used in place of corefile_path */
    uint16_t port;             /* for server blocks that name no port; 0: 53 */
    /* Limits the files and plugins that corefile_text may use (custom.h). It may be NULL. */
    const struct dns_custom *custom;
    /* For `kubernetes` without `kubeconfig` or `endpoint`. NULL: the pod's service account. */
    struct kube_client *client;
    /* Optional: called after the plugin `loop` has logged a forwarding loop. */
    void (*found_loop)(void *arg);
    void *arg;
};

struct dns_server; /* opaque */

/* `task` is the calling one. Errors name the line of the Corefile, or the taken address. */
MUST_CHECK enum err dns_server_start(struct task *task, const struct dns_server_config *config,
                                     struct dns_server **out, struct err_ctx *ec);
/* Load the Corefile again, soon. */
void dns_server_reload(struct dns_server *server);
/* Load another `corefile_text` with its `custom`, which are then borrowed in place of the former
 * ones. If they cannot be loaded, nothing changes. It does not suspend. */
MUST_CHECK enum err dns_server_replace(struct dns_server *server, const char *corefile_text,
                                       const struct dns_custom *custom, struct err_ctx *ec);
/* Stop the server, after it has gone on serving for the Corefile's `lameduck` time. Accepts
 * NULL. */
void dns_server_stop(struct task *task, struct dns_server **server);

#endif
