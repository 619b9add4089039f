/* metrics_families.c - the families whose series stand from the start, so that no dashboard or alert rule looks for them in vain.
 *
 * Some count what only etcd's own parts do (bbolt's rebalancing, its second kind of snapshot, the v2 store, the proxy mode): they are there and stay
 * at 0. tests/system/test_metrics_etcd.py has the list, with reasons, and sees to it that everything else moves.
 * Names, types and buckets: etcd-v3-api.md 16.
 */
#include "api/etcd/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

struct buckets {
    double start, factor;
    unsigned n;
};
#define OF_DISK {0.001, 2, 14}

static const struct {
    const char *name;
    const char *help;
    struct buckets buckets;
} still_histograms[] = {
    {"etcd_snap_fsync_duration_seconds", "Always empty: the server writes no .snap files.", OF_DISK},
    {"etcd_snap_db_fsync_duration_seconds", "Seconds to sync a snapshot from a peer to disk.", OF_DISK},
    {"etcd_snap_db_save_total_duration_seconds", "Seconds to receive and save a snapshot, for all peers together.", {0.1, 2, 10}},
    {"etcd_debugging_snap_save_marshalling_duration_seconds", "Always empty: the server encodes no .snap files.", OF_DISK},
    {"etcd_debugging_snap_save_total_duration_seconds", "Always empty: the server writes no .snap files.", OF_DISK},
    {"etcd_debugging_disk_backend_commit_rebalance_duration_seconds", "Always empty: Pintle's commits have no separate rebalance phase.", OF_DISK},
    {"etcd_debugging_disk_backend_commit_spill_duration_seconds", "Always empty: Pintle's commits have no separate spill phase.", OF_DISK},
    {"etcd_debugging_disk_backend_commit_write_duration_seconds", "Always empty: Pintle times a commit only as a whole.", OF_DISK},
};

enum still { STILL_COUNTER, STILL_GAUGE };
static const struct {
    enum still kind;
    const char *name;
    const char *labels;
    const char *help;
} still[] = {
    {STILL_GAUGE, "etcd_debugging_mvcc_pending_events_total", NULL, "Always 0: events go straight to their stream, or are read from history later."},
    {STILL_COUNTER, "etcd_debugging_store_expires_total", NULL, "Always 0: Pintle has no v2 store."},
    {STILL_COUNTER, "etcd_debugging_store_watch_requests_total", NULL, "Always 0: Pintle has no v2 store."},
    {STILL_COUNTER, "etcd_debugging_store_reads_total", "action=\"get\"",
     "Always 0: Pintle has no v2 store."},
    {STILL_COUNTER, "etcd_debugging_store_writes_total", "action=\"set\"",
     "Always 0: Pintle has no v2 store."},
    {STILL_GAUGE, "etcd_debugging_store_watchers", NULL, "Always 0: Pintle has no v2 store."},
    {STILL_GAUGE, "etcd_grpc_proxy_cache_hits_total", NULL, "Always 0 on a member: only the gRPC proxy counts this."},
    {STILL_GAUGE, "etcd_grpc_proxy_cache_keys_total", NULL, "Always 0 on a member: only the gRPC proxy counts this."},
    {STILL_GAUGE, "etcd_grpc_proxy_cache_misses_total", NULL, "Always 0 on a member: only the gRPC proxy counts this."},
    {STILL_COUNTER, "etcd_grpc_proxy_events_coalescing_total", NULL, "Always 0 on a member: only the gRPC proxy counts this."},
    {STILL_GAUGE, "etcd_grpc_proxy_watchers_coalescing_total", NULL, "Always 0 on a member: only the gRPC proxy counts this."},
    {STILL_COUNTER, "promhttp_metric_handler_requests_total", "code=\"500\"", "Requests for /metrics. Only the code 200 occurs."},
    {STILL_COUNTER, "promhttp_metric_handler_requests_total", "code=\"503\"", "Requests for /metrics. Only the code 200 occurs."},
};

/* Names of etcd 3.4, which Zabbix's template and older dashboards ask for, and today's. */
static const char *const renamed[][2] = {
    {"etcd_debugging_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_bytes"},
    {"etcd_debugging_mvcc_put_total", "etcd_mvcc_put_total"},
    {"etcd_debugging_mvcc_delete_total", "etcd_mvcc_delete_total"},
    {"etcd_debugging_mvcc_range_total", "etcd_mvcc_range_total"},
    {"etcd_debugging_mvcc_txn_total", "etcd_mvcc_txn_total"},
};

/* By enum watch_send. */
static const struct {
    const char *name, *help;
} watch_send[N_WATCH_SENDS] = {
    [WATCH_SEND_EVENTS] = {"etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds",
                           "Seconds to send a batch of events to a watcher, sampled once per revision."},
    [WATCH_SEND_EVENT] = {"etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds",
                          "Seconds to send a batch of events to a watcher, divided by its number of events."},
    [WATCH_SEND_CONTROL] = {"etcd_debugging_server_watch_send_loop_control_stream_duration_seconds",
                            "Seconds to send a watch response that carries no events."},
    [WATCH_SEND_PROGRESS] = {"etcd_debugging_server_watch_send_loop_progress_duration_seconds",
                             "Seconds to send one round of progress notifications on a watch stream."},
};

static void pair(struct metrics *m, struct histogram *out[2], const char *name, const char *help, const char *failed, const char *done, struct buckets b)
{
    out[0] = metrics_histogram(m, name, help, failed, b.start, b.factor, b.n);
    out[1] = metrics_histogram(m, name, help, done, b.start, b.factor, b.n);
}

void server_metrics_families(struct etcd_server *s)
{
    struct metrics *m = s->cfg.metrics;
    for (size_t i = 0; i < ARRAY_LEN(renamed); i++) {
        metrics_alias(m, renamed[i][0], renamed[i][1]);
    }
    for (size_t i = 0; i < ARRAY_LEN(still_histograms); i++) {
        const struct buckets *b = &still_histograms[i].buckets;
        (void)metrics_histogram(m, still_histograms[i].name, still_histograms[i].help, NULL, b->start, b->factor, b->n);
    }
    for (size_t i = 0; i < ARRAY_LEN(still); i++) {
        if (still[i].kind == STILL_COUNTER) {
            (void)metrics_counter(m, still[i].name, still[i].help, still[i].labels);
        } else {
            (void)metrics_gauge(m, still[i].name, still[i].help, still[i].labels);
        }
    }
    for (size_t i = 0; i < N_WATCH_SENDS; i++) {
        s->watch_send[i] = metrics_histogram(m, watch_send[i].name, watch_send[i].help, NULL, 0.001, 2, 14);
    }
    for (unsigned i = 0; i < 2; i++) {
        s->stream_failures[i] = metrics_counter(m, "etcd_network_server_stream_failures_total", "Messages on watch and keep-alive streams that could not be decoded.",
                                                i == 0 ? "API=\"watch\",Type=\"receive\"" : "API=\"lease-keepalive\",Type=\"receive\"");
    }
    pair(m, s->range_seconds, "etcd_server_range_duration_seconds", "Seconds that a Range call spent looking up its keys.", "success=\"false\"", "success=\"true\"",
         (struct buckets){0.0001, 2, 20});
    pair(m, s->range_request_seconds, "etcd_server_request_duration_seconds", "Seconds from the arrival of a request to its result, by type.",
         "success=\"false\",type=\"Range\"", "success=\"true\",type=\"Range\"", (struct buckets)OF_DISK);
    s->snapshot_seconds = metrics_histogram(m, "etcd_disk_backend_snapshot_duration_seconds", "Seconds to stream a snapshot to a client.", NULL, 0.01, 2, 17);
    s->scrapes = metrics_counter(m, "promhttp_metric_handler_requests_total", "Requests for /metrics. Only the code 200 occurs.", "code=\"200\"");
    gauge_set(metrics_gauge(m, "promhttp_metric_handler_requests_in_flight", "Always 1, for the request that reads it.", NULL), 1); /* the one that reads it */
    gauge_set(metrics_gauge(m, "etcd_server_go_version", "Always 1. The label says none, as Pintle is not written in Go.",
                            "server_go_version=\"none\""),
              1);
}

static void show_alarm(struct etcd_server *s, uint64_t id, const char *type, bool raised)
{
    char labels[96];
    (void)snprintf(labels, sizeof(labels), "alarm_type=\"%s\",server_id=\"%" PRIx64 "\"", type, id);
    gauge_set(metrics_gauge(s->cfg.metrics, "etcd_debugging_server_alarms", "1 while this alarm is raised for the member.", labels),
              raised ? 1 : 0);
}

/* A series for each member and type; those of alarms for somebody else (an unknown member's, or one's that was removed) are there while they stand. */
void server_show_alarms(struct etcd_server *s)
{
    static const char *const types[] = {[1] = "NOSPACE", [2] = "CORRUPT"};
    size_t n_members = 0;
    struct member_info *members = engine_members(s->engine, &n_members);
    struct alarm *alarms = xcalloc(ENGINE_ALARMS_MAX, sizeof(*alarms));
    size_t n_alarms = engine_alarms(s->engine, alarms, ENGINE_ALARMS_MAX);
    n_alarms = n_alarms < ENGINE_ALARMS_MAX ? n_alarms : ENGINE_ALARMS_MAX;
    for (size_t i = 0; i < n_members; i++) {
        for (int type = 1; type <= 2; type++) {
            bool raised = false;
            for (size_t k = 0; k < n_alarms; k++) {
                raised = raised || (alarms[k].member_id == members[i].id && alarms[k].type == type);
            }
            show_alarm(s, members[i].id, types[type], raised);
        }
    }
    for (size_t k = 0; k < n_alarms; k++) {
        if (alarms[k].type == 1 || alarms[k].type == 2) {
            show_alarm(s, alarms[k].member_id, types[alarms[k].type], true);
        }
    }
    free(alarms);
    free(members);
}
