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
    const char *corefile_text; /* in place of the path */
    uint16_t port;             /* of blocks that name none; 0: 53 */
    /* Confines corefile_text (custom.h); may be NULL. */
    const struct dns_custom *custom;
    /* For `kubernetes` without `kubeconfig` or `endpoint`. NULL: the pod's service account. */
    struct kube_client *client;
    void (*found_loop)(void *arg); /* the plugin `loop` has logged one; may be NULL */
    void *arg;
};

struct dns_server; /* opaque */

/* `task` is the calling one. Errors name the line of the Corefile, or the taken address. */
MUST_CHECK enum err dns_server_start(struct task *task, const struct dns_server_config *config,
                                     struct dns_server **out, struct err_ctx *ec);
/* Load the Corefile again, soon. */
void dns_server_reload(struct dns_server *server);
/* The same with another corefile_text and `custom`, which are then borrowed in place of the former
 * ones. If they cannot be loaded, nothing changes. It does not suspend. */
MUST_CHECK enum err dns_server_replace(struct dns_server *server, const char *corefile_text,
                                       const struct dns_custom *custom, struct err_ctx *ec);
/* Serves on for the Corefile's `lameduck` first. Accepts NULL. */
void dns_server_stop(struct task *task, struct dns_server **server);

#endif
