/* metrics.c - the summary, as JSON and in Prometheus' text format. */
#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "base/metrics.h"
#include "controllers/kubelet/serve/visit.h"
#include "controllers/kubelet/upkeep/stats.h"

#define CPU "cpu.usageCoreNanoSeconds"
#define WORKING_SET "memory.workingSetBytes"
#define PROBES "prober_"

enum level { OF_NODE, OF_POD, OF_CONTAINER, OF_CLAIM };

struct family {
    const char *name; /* a counter's ends with _total */
    enum level level;
    const char *path; /* in the summary's entry */
    const char *help;
};

static const struct family resource_families[] = {
    {"container_cpu_usage_seconds_total", OF_CONTAINER, CPU, "CPU time used"},
    {"container_memory_working_set_bytes", OF_CONTAINER, WORKING_SET, "Working set"},
    {"container_start_time_seconds", OF_CONTAINER, "startTime", "Start, since 1970"},
    {"node_cpu_usage_seconds_total", OF_NODE, CPU, "CPU time used"},
    {"node_memory_working_set_bytes", OF_NODE, WORKING_SET, "Working set"},
    {"pod_cpu_usage_seconds_total", OF_POD, CPU, "CPU time used"},
    {"pod_memory_working_set_bytes", OF_POD, WORKING_SET, "Working set"},
    {0},
};

static const struct family cadvisor_families[] = {
    {"container_cpu_usage_seconds_total", OF_CONTAINER, CPU, "CPU time used"},
    {"container_fs_usage_bytes", OF_CONTAINER, "rootfs.usedBytes", "Size of the writable layer"},
    {"container_memory_rss", OF_CONTAINER, "memory.rssBytes", "Anonymous memory"},
    {"container_memory_usage_bytes", OF_CONTAINER, "memory.usageBytes", "Memory with caches"},
    {"container_memory_working_set_bytes", OF_CONTAINER, WORKING_SET, "Working set"},
    {"container_network_receive_bytes_total", OF_POD, "network.rxBytes", "Bytes received"},
    {"container_network_receive_errors_total", OF_POD, "network.rxErrors", "Receive errors"},
    {"container_network_transmit_bytes_total", OF_POD, "network.txBytes", "Bytes sent"},
    {"container_network_transmit_errors_total", OF_POD, "network.txErrors", "Send errors"},
    {"container_start_time_seconds", OF_CONTAINER, "startTime", "Start, since 1970"},
    {0},
};

static const struct family claim_families[] = {
    {"kubelet_volume_stats_available_bytes", OF_CLAIM, "availableBytes", "Free bytes"},
    {"kubelet_volume_stats_capacity_bytes", OF_CLAIM, "capacityBytes", "Size"},
    {"kubelet_volume_stats_inodes", OF_CLAIM, "inodes", "All inodes"},
    {"kubelet_volume_stats_inodes_free", OF_CLAIM, "inodesFree", "Free inodes"},
    {"kubelet_volume_stats_inodes_used", OF_CLAIM, "inodesUsed", "Used inodes"},
    {"kubelet_volume_stats_used_bytes", OF_CLAIM, "usedBytes", "Used bytes"},
    {0},
};

struct page {
    struct node_visit *visit;
    struct bytes text;
    struct dict series; /* two pods may share a claim, or a name for a moment */
    bool with_images;
};

static void add_head(struct page *p, const char *name, const char *help)
{
    bytes_printf(&p->text, "# HELP %s %s\n# TYPE %s %s\n", name, help, name,
                 str_ends(name, "_total") ? "counter" : "gauge");
}

static void add_gauge(struct page *p, const char *name, const char *help, const char *labels,
                      int64_t value)
{
    add_head(p, name, help);
    bytes_printf(&p->text, "%s%s %" PRId64 "\n", name, labels, value);
}

/* metrics-server expects the labels in this order. */
static const char *labels_of(const struct page *p, enum level level, const struct val *pod,
                             const struct val *entry)
{
    struct bytes labels = {0};
    struct pod_view view;
    if (level == OF_CONTAINER) {
        metrics_label(&labels, "container", val_str(entry, "name"));
    }
    if (level == OF_CONTAINER && p->with_images &&
        pods_find_uid(p->visit->kubelet, val_str(pod, "podRef.uid"), &view)) {
        const struct val *container =
            val_find(view.containers, "metadata.name", val_str(entry, "name"));
        metrics_label(&labels, "image", val_str(container, "image.image"));
        metrics_label(&labels, "name", val_str(container, "id"));
    }
    metrics_label(&labels, "namespace", val_str(pod, "podRef.namespace"));
    if (level == OF_CLAIM) {
        metrics_label(&labels, "persistentvolumeclaim", val_str(entry, "pvcRef.name"));
    } else {
        metrics_label(&labels, "pod", val_str(pod, "podRef.name"));
    }
    return str_printf(p->visit->arena, "{%s}", str_take_bytes(p->visit->arena, &labels));
}

static void add_sample(struct page *p, const struct family *f, const struct val *pod,
                       const struct val *entry)
{
    const char *series = str_printf(p->visit->arena, "%s%s", f->name,
                                    pod != NULL ? labels_of(p, f->level, pod, entry) : "");
    if (!val_has(entry, f->path) || !dict_add(&p->series, slice_str(series))) {
        return;
    }
    if (str_eq(f->path, "startTime")) {
        bytes_printf(&p->text, "%s %" PRId64 "\n", series,
                     timestamp_at(entry, f->path) / TIMESTAMP_SECOND);
        return;
    }
    bytes_printf(&p->text, "%s ", series);
    kube_json_write_double(&p->text,
                           (double)val_int(entry, f->path) / (str_eq(f->path, CPU) ? 1e9 : 1));
    if (val_has(entry, "cpu.time")) {
        bytes_printf(&p->text, " %" PRId64, timestamp_at(entry, "cpu.time") / 1000);
    }
    bytes_add_str(&p->text, "\n");
}

/* Returns the summary, or NULL. */
static const struct val *add_families(struct page *p, const struct family *families, unsigned parts)
{
    struct node_visit *v = p->visit;
    const struct val *summary = node_stats_summary(v->kubelet, v->task, v->arena, parts, NULL);
    p->series.arena = v->arena;
    for (const struct family *f = families; f->name != NULL; f++) {
        add_head(p, f->name, f->help);
        if (f->level == OF_NODE) {
            add_sample(p, f, NULL, val_get(summary, "node"));
            continue;
        }
        VAL_EACH (pod, val_get(summary, "pods")) {
            if (f->level == OF_POD) {
                add_sample(p, f, pod, pod);
                continue;
            }
            VAL_EACH (entry, val_get(pod, f->level == OF_CLAIM ? "volume" : "containers")) {
                add_sample(p, f, pod, entry);
            }
        }
    }
    return summary;
}

/* The registry's families about probes have a page of their own. */
static void add_registry(struct page *p, bool probes)
{
    struct arena *a = p->visit->arena;
    struct bytes all = {0};
    metrics_render(p->visit->kubelet->metrics, &all);
    for (const char **line = str_split(a, str_take_bytes(a, &all), '\n'); *line != NULL; line++) {
        const char *name = *line + (str_starts(*line, "# ") ? strlen("# HELP ") : 0);
        if (name[0] != '\0' &&
            (str_starts(name, PROBES) == probes || str_starts(name, "process_start_time"))) {
            bytes_printf(&p->text, "%s\n", *line);
        }
    }
}

static void send_page(struct page *p)
{
    http_respond(p->visit->exchange, 200, "text/plain; version=0.0.4; charset=utf-8", NULL,
                 bytes_slice(&p->text));
    bytes_deinit(&p->text);
}

void visit_resource_metrics(struct node_visit *v)
{
    struct page p = {.visit = v};
    bool failed = add_families(&p, resource_families, STATS_CONTAINERS) == NULL;
    add_gauge(&p, "resource_scrape_error", "1 if the runtime gave no statistics", "", failed);
    send_page(&p);
}

void visit_cadvisor_metrics(struct node_visit *v)
{
    struct page p = {.visit = v, .with_images = true};
    bool failed = add_families(&p, cadvisor_families, STATS_CONTAINERS | STATS_NETWORK) == NULL;
    add_gauge(&p, "container_scrape_error", "1 if the runtime gave no statistics", "", failed);
    add_gauge(&p, "machine_cpu_cores", "Logical processors", "", v->kubelet->facts->n_cpus);
    add_gauge(&p, "machine_memory_bytes", "Installed memory", "", v->kubelet->facts->memory_bytes);
    send_page(&p);
}

void visit_metrics(struct node_visit *v)
{
    struct page p = {.visit = v};
    add_families(&p, claim_families, STATS_CLAIMS);
    struct pod_views pods = pods_list(v->kubelet, v->arena);
    int64_t n_pods = 0;
    int64_t n_containers = 0;
    for (size_t i = 0; i < pods.n; i++) {
        n_pods += val_find(pods.items[i].sandboxes, "state", "SANDBOX_READY") != NULL;
        VAL_EACH (container, pods.items[i].containers) {
            n_containers += val_str_is(container, "state", "CONTAINER_RUNNING");
        }
    }
    add_gauge(&p, "kubelet_node_name", "Always 1",
              str_printf(v->arena, "{node=\"%s\"}", v->kubelet->settings->name), 1);
    add_gauge(&p, "kubelet_running_pods", "Pods with a running sandbox", "", n_pods);
    add_gauge(&p, "kubelet_running_containers", "Containers", "{container_state=\"running\"}",
              n_containers);
    add_registry(&p, false);
    send_page(&p);
}

void visit_probe_metrics(struct node_visit *v)
{
    struct page p = {.visit = v};
    add_registry(&p, true);
    send_page(&p);
}

void visit_summary(struct node_visit *v)
{
    bool brief = val_str_is(v->query, "only_cpu_and_memory", "true");
    unsigned parts = STATS_CONTAINERS | (brief ? 0u : STATS_NETWORK | STATS_DISK | STATS_CLAIMS);
    const struct val *summary = node_stats_summary(v->kubelet, v->task, v->arena, parts, NULL);
    if (summary == NULL) {
        visit_reply(v, 500, "Internal Error: the container runtime gave no statistics\n");
        return;
    }
    http_respond(v->exchange, 200, "application/json", NULL,
                 slice_str(kube_json_text(v->arena, summary)));
}
