/* report.c - kube-proxy's metrics and events. One transaction serves both families. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "base/hash.h"
#include "base/mem.h"
#include "controllers/frame/meta.h"
#include "node/proxy/internal.h"

#define CONFLICT "PortConflict"
#define RULES "kubeproxy_sync_proxy_rules_"

static const char *const family_labels[SVC_FAMILIES] = {"ip_family=\"IPv4\"", "ip_family=\"IPv6\""};

static void observe(struct service_proxy *proxy, const char *name, size_t family, uint64_t ns)
{
    histogram_observe_ns(metrics_histogram(proxy->config.metrics, name, "Time taken, in seconds.",
                                           family_labels[family], 0.001, 2, 15),
                         ns);
}

void svc_report_sync(struct service_proxy *proxy, bool full, bool succeeded, uint64_t duration_ns)
{
    for (size_t family = 0; family < proxy->model.n_families; family++) {
        observe(proxy, RULES "duration_seconds", family, duration_ns);
        observe(proxy,
                full ? "kubeproxy_sync_full_proxy_rules_duration_seconds"
                     : "kubeproxy_sync_partial_proxy_rules_duration_seconds",
                family, duration_ns);
        counter_add(metrics_counter(proxy->config.metrics, RULES "nftables_sync_failures_total",
                                    "Failed transactions.", family_labels[family]),
                    !succeeded);
    }
}

void svc_report_flows(struct service_proxy *proxy, size_t family, uint64_t n_deleted,
                      uint64_t duration_ns)
{
    observe(proxy, "kubeproxy_conntrack_reconciler_sync_duration_seconds", family, duration_ns);
    counter_add(metrics_counter(proxy->config.metrics,
                                "kubeproxy_conntrack_reconciler_deleted_entries_total",
                                "Stale UDP flows that were deleted.", family_labels[family]),
                n_deleted);
}

void svc_report_triggers(struct service_proxy *proxy, size_t n_triggers)
{
    struct svc_model *m = &proxy->model;
    for (size_t i = 0; i < n_triggers; i++) {
        int64_t us = svc_wall_us() - m->triggers_us[i];
        for (size_t family = 0; family < m->n_families && us >= 0; family++) {
            observe(proxy, "kubeproxy_network_programming_duration_seconds", family,
                    (uint64_t)us * 1000);
        }
    }
    m->n_triggers -= n_triggers;
    memmove(m->triggers_us, m->triggers_us + n_triggers, m->n_triggers * sizeof(*m->triggers_us));
}

static void report_changes(struct service_proxy *proxy, enum svc_table table, const char *total,
                           const char *pending)
{
    struct metrics *metrics = proxy->config.metrics;
    uint64_t n = proxy->model.tables[table]->n_changes;
    struct counter *counter = metrics_counter(metrics, total, "Changes that were seen.", NULL);
    counter_add(counter, n - counter_value(counter));
    gauge_set(metrics_gauge(metrics, pending, "Changes that wait for a sync.", NULL),
              (double)(n - proxy->n_synced[table]));
}

static void report_starved(struct service_proxy *proxy, size_t family, bool external)
{
    size_t n = 0;
    DICT_EACH (entry, &proxy->model.statuses) {
        const struct svc_tally *tally = &((struct svc_status *)entry->value)->tallies[family];
        n += external ? tally->n_starved_external : tally->n_starved_internal;
    }
    char *labels = xasprintf("%s,traffic_policy=\"%s\"", family_labels[family],
                             external ? "external" : "internal");
    gauge_set(metrics_gauge(proxy->config.metrics, RULES "no_local_endpoints_total",
                            "Service ports of policy Local without an endpoint here.", labels),
              (double)n);
    free(labels);
}

void svc_report_state(struct service_proxy *proxy)
{
    struct metrics *metrics = proxy->config.metrics;
    report_changes(proxy, SVC_SERVICES, RULES "service_changes_total",
                   RULES "service_changes_pending");
    report_changes(proxy, SVC_SLICES, RULES "endpoint_changes_total",
                   RULES "endpoint_changes_pending");
    for (size_t family = 0; family < proxy->model.n_families; family++) {
        const char *labels = family_labels[family];
        gauge_set(metrics_gauge(metrics, RULES "last_timestamp_seconds",
                                "When the rules were last up to date.", labels),
                  (double)proxy->updated_us / 1e6);
        gauge_set(metrics_gauge(metrics, RULES "last_queued_timestamp_seconds",
                                "When a change last arrived.", labels),
                  (double)proxy->queued_us / 1e6);
        report_starved(proxy, family, false);
        report_starved(proxy, family, true);
    }
}

static void on_event_sent(void *arg, const struct fetch_result *result)
{
    (void)result;
    ((struct service_proxy *)arg)->event_call = NULL;
}

void svc_report_event(struct service_proxy *proxy, const char *service, const char *reason,
                      const char *message)
{
    static const struct fetch_callbacks callbacks = {.done = on_event_sent};
    if (proxy->event_call != NULL) {
        return;
    }
    struct arena *a = xarena_create(0);
    const char *node = proxy->config.settings.node_name;
    char *name = str_copy(a, service != NULL ? service : node);
    const char *namespace = service != NULL ? strsep(&name, "/") : "default";
    const struct val *subject =
        service != NULL ? cached_get(&proxy->model.cache, KUBE_RESOURCE(services), namespace, name)
                        : NULL;
    const char *uid = val_str(subject, "metadata.uid");
    int64_t now_us = svc_wall_us();
    /* Many nodes see the same conflict. With the same name, only the first one's Event is stored. */
    const char *claim = str_printf(a, "%s %s", uid, message);
    uint64_t suffix =
        str_eq(reason, CONFLICT) ? hash64(claim, strlen(claim)) : (uint64_t)now_us * 1000;
    const char *const fields[][2] = {
        {"apiVersion", "events.k8s.io/v1"},
        {"kind", "Event"},
        {"metadata.name", str_printf(a, "%s.%" PRIx64, name, suffix)},
        {"eventTime", timestamp_text(a, now_us, TIMESTAMP_MICROS)},
        {"regarding.kind", service != NULL ? "Service" : "Node"},
        {"regarding.namespace", service != NULL ? namespace : ""},
        {"regarding.name", name},
        {"regarding.uid", uid},
        {"type", service != NULL ? "Warning" : "Normal"},
        {"action", service != NULL ? "Listen" : "StartKubeProxy"},
        {"reason", reason},
        {"note", message},
        {"reportingController", "kube-proxy"},
        {"reportingInstance", str_printf(a, "kube-proxy-%s", node)},
    };
    struct val *event = val_new_map(a);
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        val_set_str(a, event, fields[i][0], fields[i][1]);
    }
    struct kube_call call = {
        .method = "POST",
        .path = str_printf(a, "/apis/events.k8s.io/v1/namespaces/%s/events", namespace),
        .body = kube_json_encode(a, event, NULL)};
    proxy->event_call = kube_client_start(proxy->config.client, &call, &callbacks, proxy);
    arena_destroy(&a);
}

void svc_report_conflict(struct service_proxy *proxy)
{
    struct svc_model *m = &proxy->model;
    if (m->overlap_is_new) {
        m->overlap_is_new = false;
        log_warn(proxy->log,
                 "a range of Services overlaps a network that this node needs; delete it with "
                 "the Services that have addresses from it",
                 F_STR("overlap", m->overlap));
    }
    if (proxy->event_call != NULL || m->conflicts.n == 0) {
        return;
    }
    char *key = dict_remove(&m->conflicts, m->conflicts.entries[0].key);
    const struct svc_status *status = dict_get(&m->statuses, slice_str(key));
    if (status != NULL && status->conflict[0] != '\0') {
        log_warn(proxy->log, "a Service names a reserved port", F_STR("service", key),
                 F_STR("conflict", status->conflict));
        svc_report_event(proxy, key, CONFLICT, status->conflict);
    }
    free(key);
}
