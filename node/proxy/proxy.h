/* proxy.h - the service proxy of one node.
 *
 * What        Services, EndpointSlices ──► model ──► ruleset ──► one nft transaction
 *             It also clears stale UDP flows, answers health checks and repairs its rules.
 * Callers     tools/pintle-kube.
 * Thread      the loop's.
 * Invariants  Before the first lists are complete, only the reserved ports are programmed.
 *             The rules outlive the process, so traffic flows while it restarts.
 */
#ifndef NODE_PROXY_PROXY_H
#define NODE_PROXY_PROXY_H

#include "api/task/task.h"
#include "base/metrics.h"
#include "controllers/client/client.h"
#include "node/proxy/settings.h"

/* A process without root can serve the proxy's public ports (check_ports.h). It asks at these paths.
 * The first has a map from each "host:port" to be opened to its port number. The second is followed
 * by such a number. A GET with the client's IP family as the query gets the answer to the health
 * check, and the body of a POST tells why the port could not be opened. */
#define SERVICE_PROXY_CHECKS_PATH "/health-checks"
#define SERVICE_PROXY_CHECK_PATH "/health-checks/"
/* loopback_relay.h asks at this path, with a port of 127.0.0.1 as the query. The answer is the
 * "ip:port" to connect to. */
#define SERVICE_PROXY_TARGET_PATH "/relay-target"

/* What it points to is borrowed until service_proxy_stop. */
struct service_proxy_config {
    struct kube_client *client; /* also gives the loop and the log */
    struct task_pool *tasks;
    struct metrics *metrics;
    /* The watch that the process's other writers use; NULL if there are none. */
    struct nft_watch *nft;
    struct svc_settings settings;
    const char *healthz_address, *metrics_address; /* "host:port"; NULL: not served */
    bool must_bind;        /* a taken address is an error; otherwise it is tried again */
    bool delegates_checks; /* another process opens the Services' health check ports */
    /* The health check fails when a change has waited for twice this time. 0 stands for 30 s. */
    uint64_t sync_period_ms;
    const char *configz; /* the JSON of /configz; may be NULL */
};

struct service_proxy; /* opaque */

/* `task` is the calling one. Errors: bad settings, no working nft, a taken address. */
MUST_CHECK enum err service_proxy_start(struct task *task,
                                        const struct service_proxy_config *config,
                                        struct service_proxy **out, struct err_ctx *ec);
/* Whether this process has written the rules yet. */
bool service_proxy_has_synced(const struct service_proxy *proxy);
/* Answer a request for /healthz, /livez or one of the paths above. For any other path it returns
 * false, and does nothing. `proxy` is NULL while there is none, which gives 503. */
bool service_proxy_answer(struct service_proxy *proxy, struct http_exchange *x,
                          const struct http_request *r);
/* Whether `port` is the healthCheckNodePort of a Service. `proxy` may be NULL. */
bool service_proxy_has_check(const struct service_proxy *proxy, uint16_t port);
/* The IP family of a request's client: "IPv4" or "IPv6". */
const char *service_proxy_family_of(const struct http_exchange *x);
/* Waits for a running transaction, and leaves the rules in place. Accepts NULL. */
void service_proxy_stop(struct task *task, struct service_proxy **proxy);
/* Remove the rules, and leave those of any other proxy. */
MUST_CHECK enum err service_proxy_withdraw(struct task *task, struct err_ctx *ec);
/* Remove the rules, and also those of kube-proxy's mode nftables. */
MUST_CHECK enum err service_proxy_cleanup(struct task *task, struct err_ctx *ec);

#endif
