/* audit_webhook.h - audit events for a webhook.
 *
 * What        A bounded queue of events, which tasks post in batches, each as an EventList.
 * Callers     audit.c.
 * Thread      each loop has one, and makes its own blocking calls. All loops fill the primary's
 *             queue, so the order, the limits and the rate are those of the server.
 * Invariants  An event that is given up is counted in apiserver_audit_error_total.
 */
#ifndef API_KUBE_SERVE_AUDIT_WEBHOOK_H
#define API_KUBE_SERVE_AUDIT_WEBHOOK_H

#include "api/kube/request/request.h"

/* The most bytes of events that wait or are being sent. Beyond that, a new event is dropped. */
#define AUDIT_QUEUE_BYTES_MAX ((size_t)64 << 20)
#define AUDIT_SENDERS_MAX 16u   /* the most batches that are being sent at once */
#define AUDIT_BATCH_EVENTS 400u /* the most events in one batch, in the blocking modes */
#define AUDIT_FLUSH_MS 5000u    /* at shutdown, queued events are sent for at most this long */

enum audit_mode { AUDIT_BATCH, AUDIT_BLOCKING, AUDIT_BLOCKING_STRICT };

/* The flags --audit-webhook-*. */
struct audit_webhook_config {
    const char *kubeconfig; /* NULL: there is no webhook */
    enum audit_mode mode;
    uint64_t backoff_ms;
    size_t queue_events_max;
    size_t batch_events_max, batch_bytes_max;
    /* A larger event loses its request and response objects, and is dropped if it is still too
     * large. This must not exceed batch_bytes_max. */
    size_t event_bytes_max;
    uint64_t wait_ms;     /* how long the oldest event waits for its batch to fill */
    double batches_per_s; /* 0: no limit */
    uint32_t burst;
};

struct audit_webhook;

/* `primary` is the primary loop's audit_webhook, or NULL on that loop itself. */
MUST_CHECK enum err audit_webhook_open(struct kube_server *server, struct audit_webhook *primary,
                                       const struct audit_webhook_config *config,
                                       struct audit_webhook **out, struct err_ctx *ec);
/* Call it after the sending tasks have returned. When their task pool stops, they send the
 * remaining events without retries. */
void audit_webhook_close(struct audit_webhook **webhook);

/* Queue an event, whose tree this may change. */
void audit_webhook_queue(struct audit_webhook *webhook, struct arena *a, struct val *event);
/* In the mode `batch`, this only queues the event. In the blocking modes, the request's task waits
 * until it is delivered. Returns false if the request has to fail. */
bool audit_webhook_deliver(struct audit_webhook *webhook, struct kube_request *r,
                           struct val *event);

#endif
