/* metrics.c - the statistics in Prometheus' text format. */
#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "base/metrics.h"
#include "controllers/frame/meta.h"
#include "controllers/kubelet/serve/visit.h"
#include "controllers/kubelet/upkeep/stats.h"
#include "controllers/kubelet/volume/volumes.h"

#define PROBES "prober_"

/* A family's level, and the place of its int64_t in that level's struct. */
#define NODE(field) OF_NODE, offsetof(struct node_stats, field)
#define POD(field) OF_POD, offsetof(struct pod_stats, field)
#define LINK(field) OF_LINK, offsetof(struct link_stats, field)
#define CONTAINER(field) OF_CONTAINER, offsetof(struct container_stats, field)
#define DETAIL(field) OF_DETAILS, offsetof(struct cgroup_details, field)
#define CPU_LIMIT(field) OF_CPU_LIMIT, offsetof(struct cgroup_details, field)
#define DEVICE(field) OF_DEVICE, offsetof(struct cgroup_io, field)
#define CLAIM(field) OF_CLAIM, offsetof(struct disk_stats, field)

enum level {
    OF_NODE,
    OF_POD,
    OF_LINK,
    OF_CONTAINER,
    OF_DETAILS,
    OF_CPU_LIMIT,
    OF_DEVICE,
    OF_CLAIM
};

struct family {
    const char *name; /* a counter's ends with _total */
    enum level level;
    size_t offset;
    const char *help;
};

static const struct family resource_families[] = {
    {"container_cpu_usage_seconds_total", CONTAINER(load.usage.cpu_ns), "CPU time used"},
    {"container_memory_working_set_bytes", CONTAINER(load.usage.working_set_bytes), "Working set"},
    {"container_start_time_seconds", CONTAINER(load.start_us), "Start, since 1970"},
    {"node_cpu_usage_seconds_total", NODE(load.usage.cpu_ns), "CPU time used"},
    {"node_memory_working_set_bytes", NODE(load.usage.working_set_bytes), "Working set"},
    {"pod_cpu_usage_seconds_total", POD(load.usage.cpu_ns), "CPU time used"},
    {"pod_memory_working_set_bytes", POD(load.usage.working_set_bytes), "Working set"},
    {0},
};

static const struct family cadvisor_families[] = {
    {"container_cpu_cfs_periods_total", CPU_LIMIT(n_periods), "Periods of the CPU limit"},
    {"container_cpu_cfs_throttled_periods_total", CPU_LIMIT(n_throttled_periods),
     "Periods in which the limit was reached"},
    {"container_cpu_usage_seconds_total", CONTAINER(load.usage.cpu_ns), "CPU time used"},
    {"container_fs_reads_bytes_total", DEVICE(read_bytes), "Bytes read"},
    {"container_fs_reads_total", DEVICE(n_reads), "Reads"},
    {"container_fs_usage_bytes", CONTAINER(layer.used.bytes), "Size of the writable layer"},
    {"container_fs_writes_bytes_total", DEVICE(written_bytes), "Bytes written"},
    {"container_fs_writes_total", DEVICE(n_writes), "Writes"},
    {"container_memory_cache", DETAIL(cache_bytes), "Page cache"},
    {"container_memory_rss", CONTAINER(load.usage.rss_bytes), "Anonymous memory"},
    {"container_memory_swap", DETAIL(swap_bytes), "Swap in use"},
    {"container_memory_usage_bytes", CONTAINER(load.usage.memory_bytes), "Memory with caches"},
    {"container_memory_working_set_bytes", CONTAINER(load.usage.working_set_bytes), "Working set"},
    {"container_network_receive_bytes_total", LINK(rx_bytes), "Bytes received"},
    {"container_network_receive_errors_total", LINK(rx_errors), "Receive errors"},
    {"container_network_receive_packets_dropped_total", LINK(rx_drops), "Dropped on receipt"},
    {"container_network_receive_packets_total", LINK(rx_packets), "Packets received"},
    {"container_network_transmit_bytes_total", LINK(tx_bytes), "Bytes sent"},
    {"container_network_transmit_errors_total", LINK(tx_errors), "Send errors"},
    {"container_network_transmit_packets_dropped_total", LINK(tx_drops), "Dropped on sending"},
    {"container_network_transmit_packets_total", LINK(tx_packets), "Packets sent"},
    {"container_start_time_seconds", CONTAINER(load.start_us), "Start, since 1970"},
    {0},
};

static const struct family claim_families[] = {
    {"kubelet_volume_stats_available_bytes", CLAIM(free.bytes), "Free bytes"},
    {"kubelet_volume_stats_capacity_bytes", CLAIM(size.bytes), "Size"},
    {"kubelet_volume_stats_inodes", CLAIM(size.inodes), "All inodes"},
    {"kubelet_volume_stats_inodes_free", CLAIM(free.inodes), "Free inodes"},
    {"kubelet_volume_stats_inodes_used", CLAIM(used.inodes), "Used inodes"},
    {"kubelet_volume_stats_used_bytes", CLAIM(used.bytes), "Used bytes"},
    {0},
};

struct page {
    struct node_visit *visit;
    struct bytes text;
    struct dict series; /* two pods may share a claim, or a name for a moment */
    bool with_images;
    int64_t time_us; /* of the survey */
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

/* metrics-server expects the labels in this order. The last three may be NULL. */
static const char *labels_of(const struct page *p, const struct pod_stats *pod,
                             const struct container_stats *container, const char *device,
                             const char *claim)
{
    struct bytes labels = {0};
    if (container != NULL) {
        metrics_label(&labels, "container", container->name);
    }
    if (device != NULL) {
        metrics_label(&labels, "device", device);
    }
    if (container != NULL && p->with_images) {
        metrics_label(&labels, "image", container->image);
        metrics_label(&labels, "name", container->id);
    }
    metrics_label(&labels, "namespace", pod->namespace);
    metrics_label(&labels, claim != NULL ? "persistentvolumeclaim" : "pod",
                  claim != NULL ? claim : pod->name);
    return str_printf(p->visit->arena, "{%s}", str_take_bytes(p->visit->arena, &labels));
}

/* `row` is the struct of the family's level. */
static void add_sample(struct page *p, const struct family *f, const char *labels, const void *row)
{
    const char *series = str_printf(p->visit->arena, "%s%s", f->name, labels);
    if (!dict_add(&p->series, slice_str(series))) {
        return;
    }
    int64_t value = 0;
    memcpy(&value, (const char *)row + f->offset, sizeof(value));
    if (str_ends(f->name, "_time_seconds")) {
        bytes_printf(&p->text, "%s %" PRId64 "\n", series, value / TIMESTAMP_SECOND);
        return;
    }
    bytes_printf(&p->text, "%s ", series);
    kube_json_write_double(&p->text,
                           (double)value / (str_ends(f->name, "_seconds_total") ? 1e9 : 1));
    if (f->level != OF_CLAIM) {
        bytes_printf(&p->text, " %" PRId64, p->time_us / 1000);
    }
    bytes_add_str(&p->text, "\n");
}

static void add_pod(struct page *p, const struct family *f, const struct pod_stats *pod)
{
    if (f->level == OF_POD) {
        add_sample(p, f, labels_of(p, pod, NULL, NULL, NULL), pod);
    } else if (f->level == OF_LINK && pod->network.main != NULL) {
        add_sample(p, f, labels_of(p, pod, NULL, NULL, NULL), pod->network.main);
    }
    LINKED_EACH (container, pod->containers) {
        if (f->level == OF_CONTAINER) {
            add_sample(p, f, labels_of(p, pod, container, NULL, NULL), container);
        } else if ((f->level == OF_DETAILS && container->details.measured) ||
                   (f->level == OF_CPU_LIMIT && container->details.n_periods > 0)) {
            add_sample(p, f, labels_of(p, pod, container, NULL, NULL), &container->details);
        }
        LINKED_EACH (io, f->level == OF_DEVICE ? container->details.io : NULL) {
            add_sample(p, f, labels_of(p, pod, container, io->device, NULL), io);
        }
    }
    LINKED_EACH (volume, f->level == OF_CLAIM ? pod->volumes : NULL) {
        if (volume->disk.has_size) {
            add_sample(p, f, labels_of(p, pod, NULL, NULL, volume->claim), &volume->disk);
        }
    }
}

/* Returns the statistics, or NULL. */
static const struct node_stats *add_families(struct page *p, const struct family *families,
                                             unsigned parts)
{
    struct node_visit *v = p->visit;
    const struct node_stats *node = node_stats_take(v->kubelet, v->task, v->arena, parts, NULL);
    p->series.arena = v->arena;
    p->time_us = node != NULL ? node->time_us : 0;
    for (const struct family *f = families; f->name != NULL; f++) {
        add_head(p, f->name, f->help);
        if (node != NULL && f->level == OF_NODE) {
            add_sample(p, f, "", node);
        }
        LINKED_EACH (pod, node != NULL ? node->pods : NULL) {
            add_pod(p, f, pod);
        }
    }
    return node;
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
    bool failed = add_families(&p, cadvisor_families,
                               STATS_CONTAINERS | STATS_DETAILS | STATS_NETWORK) == NULL;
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
    int64_t n_wanted_volumes = 0;
    int64_t n_volumes = 0;
    for (size_t i = 0; i < pods.n; i++) {
        n_pods += cri_running(pods.items[i].seen.sandboxes) != NULL;
        LINKED_EACH (container, pods.items[i].seen.containers) {
            n_containers += container->state == CRI_RUNNING;
        }
        LINKED_EACH (volume, node_volumes_of(v->kubelet, meta_uid(pods.items[i].object))) {
            n_wanted_volumes += volume->wanted;
            n_volumes += volume->path != NULL;
        }
    }
    add_gauge(&p, "kubelet_node_name", "Always 1",
              str_printf(v->arena, "{node=\"%s\"}", v->kubelet->settings->name), 1);
    add_gauge(&p, "kubelet_running_pods", "Pods with a running sandbox", "", n_pods);
    add_gauge(&p, "kubelet_running_containers", "Containers", "{container_state=\"running\"}",
              n_containers);
    add_gauge(&p, "volume_manager_total_volumes", "Volumes that are set up, and that are wanted",
              "{state=\"actual_state_of_world\"}", n_volumes);
    bytes_printf(&p.text,
                 "volume_manager_total_volumes{state=\"desired_state_of_world\"} %" PRId64 "\n",
                 n_wanted_volumes);
    add_gauge(&p, "kubernetes_build_info", "Always 1",
              str_printf(v->arena, "{git_version=\"%s\"}", v->kubelet->settings->version), 1);
    add_registry(&p, false);
    send_page(&p);
}

void visit_probe_metrics(struct node_visit *v)
{
    struct page p = {.visit = v};
    add_registry(&p, true);
    send_page(&p);
}

/* The checks of /healthz pass whenever the loop answers. */
void visit_health_metrics(struct node_visit *v)
{
    struct page p = {.visit = v};
    add_head(&p, "kubernetes_healthcheck", "1 while the check passes");
    STRINGS_EACH (check, STRINGS("log", "ping", "syncloop")) {
        bytes_printf(&p.text, "kubernetes_healthcheck{name=\"%s\",type=\"healthz\"} 1\n", *check);
    }
    send_page(&p);
}
