/* webhook.h - calls to the servers that extend the API.
 *
 * What        Turns a clientConfig (a URL or a service, and a caBundle) into an HTTPS call.
 *             Connections are kept for each CA bundle.
 * Callers     admission webhooks, conversion webhooks, the aggregator.
 * Thread      the server's loop, in a task.
 */
#ifndef API_KUBE_WEBHOOK_WEBHOOK_H
#define API_KUBE_WEBHOOK_WEBHOOK_H

#include "api/kube/request/server.h"

/* An answer may have this size plus twice that of the request. A larger one makes the call fail. */
#define KUBE_WEBHOOK_ANSWER_BYTES ((size_t)8 << 20)
#define KUBE_WEBHOOK_LABELS_MAX 256u

struct fetch_proxy;
struct kube_webhooks;

enum kube_webhook_kind { KUBE_CONVERSION_WEBHOOK, KUBE_MUTATING_WEBHOOK, KUBE_VALIDATING_WEBHOOK };

/* What this struct points to is borrowed until kube_webhooks_destroy. */
struct kube_webhooks_config {
    /* --enable-aggregator-routing: calls go to a Service's endpoints, and not to its cluster IP. */
    bool route_to_endpoints;
    const struct fetch_proxy *cluster_proxy; /* --egress-selector-config-file; may be NULL */
};

struct kube_webhooks *kube_webhooks_create(struct kube_server *server,
                                           const struct kube_webhooks_config *config);
void kube_webhooks_destroy(struct kube_webhooks **webhooks);
/* Present the users of a kubeConfigFile to webhooks of this kind. Errors name the file. */
MUST_CHECK enum err kube_webhooks_use_credentials(struct kube_webhooks *webhooks,
                                                  enum kube_webhook_kind kind, const char *path,
                                                  struct err_ctx *ec);
/* The resolver of service.h, shared with the aggregator. */
struct kube_services *kube_webhooks_services(struct kube_webhooks *webhooks);
struct verdict_table *kube_webhooks_verdicts(struct kube_webhooks *webhooks);
/* The proxy for every call to a service, a pod or a kubelet. May be NULL. */
const struct fetch_proxy *kube_webhooks_cluster_proxy(const struct kube_webhooks *webhooks);
/* `name` for a label of metrics, or "other" once KUBE_WEBHOOK_LABELS_MAX names are in use. */
const char *kube_webhooks_label(struct kube_webhooks *webhooks, const char *name);

/* Returns the valid `url` as client-go would request it: with a cleaned path, and with the timeout
 * as its query. */
const char *kube_webhook_url(struct arena *a, const char *url, uint64_t timeout_ms);

/* POST the JSON text `review` and suspend until the answer has come. `client_config` is only read
 * before the first suspension. Returns NULL and the parsed answer, or the failure in upstream's
 * words: `Post "https://...": context deadline exceeded`. */
MUST_CHECK const char *kube_webhook_call(struct kube_webhooks *webhooks,
                                         enum kube_webhook_kind kind, struct task *task,
                                         struct arena *a, const struct val *client_config,
                                         struct slice review, uint64_t timeout_ms,
                                         struct val **answer);

#endif
