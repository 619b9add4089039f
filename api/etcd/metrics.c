/* metrics.c - the server's families of /metrics that are asked for when rendered. */
#include "api/etcd/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/process.h"
#include "engine/auth.h"

static double has_leader(void *arg)
{
    return member_status(((struct etcd_server *)arg)->member).leader != 0 ? 1 : 0;
}

static double is_leader(void *arg)
{
    return member_status(((struct etcd_server *)arg)->member).is_leader ? 1 : 0;
}

static double is_learner(void *arg)
{
    return member_status(((struct etcd_server *)arg)->member).is_learner ? 1 : 0;
}

static double committed(void *arg)
{
    return (double)member_status(((struct etcd_server *)arg)->member).committed_index;
}

static double applied(void *arg)
{
    return (double)member_status(((struct etcd_server *)arg)->member).applied_index;
}

static double quota(void *arg)
{
    return (double)engine_quota_bytes(((struct etcd_server *)arg)->engine);
}

static double auth_revision_now(void *arg)
{
    const struct etcd_server *s = arg;
    return (double)auth_revision(engine_auth(s->engine));
}

static double one(void *arg)
{
    (void)arg;
    return 1;
}

/* Clients name their version themselves, so the number of names is bounded. */
static struct client_version *version_row(struct etcd_loop *l, struct slice version)
{
    struct slice unknown = slice_str("unknown");
    version = version.len == 0 || version.len > CLIENT_VERSION_MAX || memchr(version.data, 0, version.len) != NULL ? unknown : version;
    for (size_t i = 0; i < CLIENT_VERSIONS_MAX; i++) {
        struct client_version *v = &l->client_versions[i];
        if (v->text[0] == '\0') {
            /* The last row is kept for those that found no place. */
            version = i + 1 == CLIENT_VERSIONS_MAX ? unknown : version;
            memcpy(v->text, version.data, version.len);
        } else if (i + 1 < CLIENT_VERSIONS_MAX && !slice_eq(slice_str(v->text), version)) {
            continue;
        }
        return v;
    }
    UNREACHABLE();
}

void server_count_request(struct etcd_loop *l, bool stream, struct slice client_version)
{
    struct client_version *v = version_row(l, client_version);
    struct counter **requests = &v->requests[stream ? 1 : 0];
    if (*requests == NULL) {
        struct bytes labels = {0};
        metrics_label(&labels, "client_api_version", v->text);
        metrics_label(&labels, "type", stream ? "stream" : "unary");
        bytes_add(&labels, "", 1);
        *requests = metrics_counter(l->server->cfg.metrics, "etcd_server_client_requests_total",
                                    "Calls from clients, by the API version that they announce.", (const char *)labels.data);
        bytes_deinit(&labels);
    }
    counter_add(*requests, 1);
}

/* Its label is the value, so a new version is a new series and the old one goes to 0. Each loop remembers what it has shown last: all end with the
 * same. */
void server_show_version(struct etcd_loop *l)
{
    char now[16];
    engine_cluster_version(l->server->engine, now);
    char *dot = strchr(now, '.');
    dot = dot == NULL ? NULL : strchr(dot + 1, '.');
    if (dot != NULL) {
        *dot = '\0';
    }
    const char *shown[2] = {l->version_shown, now};
    if (strcmp(shown[0], now) == 0) {
        return;
    }
    for (unsigned i = 0; i < 2; i++) {
        struct bytes labels = {0};
        if (shown[i][0] != '\0') {
            metrics_label(&labels, "cluster_version", shown[i]);
            bytes_add(&labels, "", 1);
            gauge_set(metrics_gauge(l->server->cfg.metrics, "etcd_cluster_version",
                                    "1 for the version that the cluster runs at, 0 for those it ran at before.",
                                    (const char *)labels.data),
                      i);
        }
        bytes_deinit(&labels);
    }
    memcpy(l->version_shown, now, sizeof(now));
}

void server_metrics(struct etcd_server *s)
{
    struct metrics *m = s->cfg.metrics;
    char id[96];
    server_metrics_families(s);
    (void)snprintf(id, sizeof(id), "server_id=\"%" PRIx64 "\"", member_id(s->member));
    static const struct {
        const char *name, *help;
        double (*value)(void *);
    } gauges[] = {
        {"etcd_server_has_leader", "1 while this member knows of a leader.", has_leader},
        {"etcd_server_is_leader", "1 while this member leads the cluster.", is_leader},
        {"etcd_server_is_learner", "1 while this member is a learner and has no vote.", is_learner},
        {"etcd_server_proposals_committed_total", "Index of the last log entry that this member knows to be committed.", committed},
        {"etcd_server_proposals_applied_total", "Index of the last log entry that this member has applied.", applied},
        {"etcd_server_quota_backend_bytes", "Bytes that the store may grow to before writes are refused.", quota},
        {"etcd_debugging_auth_revision", "Revision of the users, roles and permissions.", auth_revision_now},
    };
    for (size_t i = 0; i < sizeof(gauges) / sizeof(gauges[0]); i++) {
        metrics_callback(m, gauges[i].name, gauges[i].help, NULL, 0, gauges[i].value, s);
    }
    process_metrics_register(m);
    metrics_callback(m, "etcd_server_version", "Always 1. The label holds the etcd version that this member reports.",
                     "server_version=\"" ETCD_VERSION "\"", 0, one, s);
    metrics_callback(m, "etcd_server_id", "Always 1. The label holds this member's ID.", id, 0, one, s);
    (void)snprintf(id, sizeof(id), "Local=\"%" PRIx64 "\",Remote=\"%" PRIx64 "\"", member_id(s->member), member_id(s->member));
    gauge_set(metrics_gauge(m, "etcd_network_known_peers", "1 for each member that this one knows of, including itself.", id), 1); /* as etcd, which knows itself */
    s->lease_renewed = metrics_counter(m, "etcd_debugging_lease_renewed_total", "Lease renewals that this member has granted as leader.", NULL);
    s->slow_apply = metrics_counter(m, "etcd_server_slow_apply_total", "Log entries and reads that took longer than --warning-apply-duration.", NULL);
    s->promote_successes = metrics_counter(m, "etcd_server_learner_promote_successes",
                                           "Requests to promote a learner that this member carried out as leader.", NULL);
    s->read_indexes_failed = metrics_counter(m, "etcd_server_read_indexes_failed_total", "Linearizable reads that failed while waiting to catch up with the leader.", NULL);
    s->health_success = metrics_counter(m, "etcd_server_health_success", "Health requests that were answered as healthy.", NULL);
    s->health_failures = metrics_counter(m, "etcd_server_health_failures", "Health requests that were answered as unhealthy.", NULL);
    s->watch_streams = metrics_gauge(m, "etcd_debugging_mvcc_watch_stream_total", "Open Watch calls, each of which can carry many watchers.", NULL);
}
