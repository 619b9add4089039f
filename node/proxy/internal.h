/* internal.h - the state of the proxy's shell.
 *
 * What        Shared by proxy.c (the sync task), health.c (HTTP) and report.c (metrics, events).
 * Callers     those files.
 * Thread      the loop's.
 */
#ifndef NODE_PROXY_INTERNAL_H
#define NODE_PROXY_INTERNAL_H

#include "controllers/client/informer.h"
#include "controllers/client/plain_port.h"
#include "node/proxy/kernel.h"
#include "node/proxy/model.h"
#include "node/proxy/proxy.h"

enum svc_sync {
    SVC_SYNC_CHANGES,
    SVC_SYNC_FULL,     /* write everything; session affinity is kept */
    SVC_SYNC_RECREATE, /* write everything into new tables, if the old ones are in the way */
};

struct service_proxy {
    struct service_proxy_config config;
    struct loop *loop;
    struct logger *log;
    struct svc_model model;
    struct informer *informers[SVC_TABLES];
    struct informer *nodes_informer; /* NULL until the model needs it */
    struct nft_watch *own_watch;     /* owned; NULL if config.nft provides the watch */
    struct nft_listener listener;

    struct task *task, *stopper; /* `stopper` is NULL until the proxy is to end */
    bool has_news, ended;
    enum svc_sync next_sync;
    uint64_t retry_at_ms, retry_pause_ms;
    bool suspect; /* another program may have changed the tables */
    uint64_t repair_at_ms;
    bool flows_stale;
    /* The version of the reserved ports whose rules were written early, before the first lists were
     * complete. */
    uint64_t guarded_version;

    int64_t updated_us, queued_us; /* wall clock; 0: never */
    /* When the oldest change came that is not in the kernel yet; 0: none. */
    uint64_t waiting_since_ms;
    uint64_t n_synced[SVC_TABLES]; /* each table's n_changes at the last sync */

    struct http_server *healthz_port, *metrics_port;
    struct dict health_checks;
    struct fetch_call *event_call;
};

static inline int64_t svc_wall_us(void)
{
    return (int64_t)(clock_wall_ns(clock_real()) / 1000u);
}

/* --- health.c --- */

/* Open those of the two fixed ports that are not open yet. */
MUST_CHECK enum err svc_health_open(struct service_proxy *proxy, struct err_ctx *ec);
/* Open and close the Services' health check ports, as the model says. */
void svc_health_update(struct service_proxy *proxy);
/* Close all ports. */
void svc_health_close(struct task *task, struct service_proxy *proxy);

/* --- report.c --- */

/* Record a transaction. */
void svc_report_sync(struct service_proxy *proxy, bool full, bool succeeded, uint64_t duration_ns);
/* Record a clean-up of flows. */
void svc_report_flows(struct service_proxy *proxy, size_t family, uint64_t n_deleted,
                      uint64_t duration_ns);
/* Record the network programming latency of the first `n_triggers` changes in the model, which have
 * just reached the kernel. */
void svc_report_triggers(struct service_proxy *proxy, size_t n_triggers);
/* Set the metrics that mirror the proxy's state. */
void svc_report_state(struct service_proxy *proxy);
/* Best effort: an Event about the Service with this key, or with NULL about the Node. */
void svc_report_event(struct service_proxy *proxy, const char *service, const char *reason,
                      const char *message);
/* Send the Event for one of the model's new conflicts. */
void svc_report_conflict(struct service_proxy *proxy);

#endif
