/* metrics_cadvisor.c - /metrics/cadvisor: the containers, the pods' networks, and the machine.
 *
 * docs/reference/kubernetes/metrics.md lists what upstream's page has beyond this one. */
#include "api/kube/object/timestamp.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/serve/metrics_page.h"

#define OOM_SHOWN_US (600 * TIMESTAMP_SECOND) /* after the container's end */

#define CONTAINER(field) .kind = ROW_CONTAINER, offsetof(struct container_stats, field)
#define DETAIL(field) .kind = ROW_DETAILS, offsetof(struct cgroup_details, field)
#define LINK(field) .kind = ROW_LINK, offsetof(struct link_stats, field)
#define DEVICE(field) .kind = ROW_DEVICE, offsetof(struct cgroup_io, field)
#define FAULTS(field, type, scope)                                                                 \
    {                                                                                              \
        "container_memory_failures_total", CONTAINER(load.usage.field), "Page faults",             \
            "failure_type=\"" type "\",scope=\"" scope "\""                                        \
    }

static const struct page_family families[] = {
    {"container_cpu_cfs_periods_total", DETAIL(n_periods), "Periods of the CPU limit"},
    {"container_cpu_cfs_throttled_periods_total", DETAIL(n_throttled_periods),
     "Periods in which the limit was reached"},
    {"container_cpu_cfs_throttled_seconds_total", DETAIL(throttled_ns), "Time held by the limit"},
    {"container_cpu_system_seconds_total", DETAIL(system_ns), "CPU time in the kernel"},
    {"container_cpu_usage_seconds_total", CONTAINER(load.usage.cpu_ns), "CPU time used",
     "cpu=\"total\""},
    {"container_cpu_user_seconds_total", DETAIL(user_ns), "CPU time outside the kernel"},
    {"container_fs_reads_bytes_total", DEVICE(read_bytes), "Bytes read"},
    {"container_fs_reads_total", DEVICE(n_reads), "Reads"},
    {"container_fs_usage_bytes", CONTAINER(layer.used.bytes), "Size of the writable layer"},
    {"container_fs_writes_bytes_total", DEVICE(written_bytes), "Bytes written"},
    {"container_fs_writes_total", DEVICE(n_writes), "Writes"},
    {"container_last_seen", CONTAINER(seen_s), "Time of this sample, since 1970"},
    {"container_memory_cache", DETAIL(cache_bytes), "Page cache"},
    {"container_memory_failcnt", DETAIL(n_limit_hits), "How often the limit was reached"},
    FAULTS(n_faults, "pgfault", "container"),
    FAULTS(n_faults, "pgfault", "hierarchy"),
    FAULTS(n_major_faults, "pgmajfault", "container"),
    FAULTS(n_major_faults, "pgmajfault", "hierarchy"),
    {"container_memory_kernel_usage", DETAIL(kernel_bytes), "Memory of the kernel"},
    {"container_memory_mapped_file", DETAIL(mapped_bytes), "Mapped files"},
    {"container_memory_max_usage_bytes", DETAIL(peak_bytes), "The highest usage so far"},
    {"container_memory_rss", CONTAINER(load.usage.rss_bytes), "Anonymous memory"},
    {"container_memory_swap", DETAIL(swap_bytes), "Swap in use"},
    {"container_memory_total_active_file_bytes", DETAIL(active_file_bytes), "Active page cache"},
    {"container_memory_total_inactive_file_bytes", DETAIL(inactive_file_bytes),
     "Inactive page cache"},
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
    {"container_oom_events_total", ROW_OOM_KILLS, .help = "Processes killed for lack of memory"},
    {"container_pressure_cpu_stalled_seconds_total", DETAIL(pressures.cpu.full.total_ns),
     "Time in which all tasks waited for a CPU"},
    {"container_pressure_cpu_waiting_seconds_total", DETAIL(pressures.cpu.some.total_ns),
     "Time in which some task waited for a CPU"},
    {"container_pressure_io_stalled_seconds_total", DETAIL(pressures.io.full.total_ns),
     "Time in which all tasks waited for I/O"},
    {"container_pressure_io_waiting_seconds_total", DETAIL(pressures.io.some.total_ns),
     "Time in which some task waited for I/O"},
    {"container_pressure_memory_stalled_seconds_total", DETAIL(pressures.memory.full.total_ns),
     "Time in which all tasks waited for memory"},
    {"container_pressure_memory_waiting_seconds_total", DETAIL(pressures.memory.some.total_ns),
     "Time in which some task waited for memory"},
    {"container_processes", DETAIL(n_processes), "Processes"},
    {"container_spec_cpu_period", DETAIL(period_us), "Period of the CPU limit, in microseconds"},
    {"container_spec_cpu_quota", DETAIL(quota_us), "CPU time for each period, in microseconds"},
    {"container_spec_cpu_shares", DETAIL(shares), "CPU weight; 1024 stands for one CPU"},
    {"container_spec_memory_limit_bytes", DETAIL(limit_bytes), "Memory limit; 0: none"},
    {"container_spec_memory_reservation_limit_bytes", DETAIL(reserved_bytes), "Reserved memory"},
    {"container_spec_memory_swap_limit_bytes", DETAIL(swap_limit_bytes),
     "Limit of swap, on cgroup v1 together with memory"},
    {"container_start_time_seconds", CONTAINER(load.start_us), "Start, since 1970"},
    {"container_threads", DETAIL(n_threads), "Threads"},
    {"container_threads_max", DETAIL(threads_max), "Limit of threads; 0: none"},
    {0},
};

/* Whose series these are. Members that do not apply are empty. */
struct subject {
    const char *container, *group, *image, *id, *namespace, *pod;
};

/* `name` may be NULL. */
static const char *labels_of(const struct metrics_page *p, struct subject s, const char *name,
                             const char *value)
{
    return PAGE_LABELS(p, "container", s.container, "id", s.group, "image", s.image, "name", s.id,
                       "namespace", s.namespace, "pod", s.pod, name, value);
}

static void add_container(struct metrics_page *p, struct subject subject,
                          const struct container_stats *container)
{
    const char *labels = labels_of(p, subject, NULL, NULL);
    page_add_row(p, ROW_CONTAINER, labels, container);
    if (container->details.measured) {
        page_add_row(p, ROW_DETAILS, labels, &container->details);
        page_add_row(p, ROW_OOM_KILLS, labels, &container->details.n_oom_kills);
    }
    LINKED_EACH (io, container->details.io) {
        page_add_row(p, ROW_DEVICE, labels_of(p, subject, "device", io->device), io);
    }
}

static void add_network(struct metrics_page *p, struct subject subject,
                        const struct network_stats *network)
{
    LINKED_EACH (link, network->links) {
        page_add_row(p, ROW_LINK, labels_of(p, subject, "interface", link->name), link);
    }
}

/* As upstream, a pod's network belongs to its sandbox, and the machine's usage to the group "/". */
static void add_rows(struct metrics_page *p, const struct node_stats *node)
{
    const struct kubelet *k = p->visit->kubelet;
    struct arena *a = p->visit->arena;
    const struct subject top = {"", "/", "", "", "", ""};
    struct container_stats machine = {.seen_s = node->time_us / TIMESTAMP_SECOND,
                                      .load = node->load,
                                      .details = node->details,
                                      .layer.used.bytes = -1};
    machine.details.limit_bytes = k->facts->memory_bytes;
    p->time_us = node->time_us;
    add_container(p, top, arena_dup(a, &machine, sizeof(machine)));
    add_network(p, top, &node->network);
    LINKED_EACH (pod, node->pods) {
        LINKED_EACH (c, pod->containers) {
            add_container(p,
                          (struct subject){c->name, cgroups_of_container(k, a, pod->group, c->id),
                                           c->image, c->id, pod->namespace, pod->name},
                          c);
        }
        if (pod->sandbox_id != NULL) {
            const char *group = cgroups_of_container(k, a, pod->group, pod->sandbox_id);
            add_network(p,
                        (struct subject){"", group, pod->sandbox_image, pod->sandbox_id,
                                         pod->namespace, pod->name},
                        &pod->network);
        }
    }
}

/* The kernel's count goes with the container's group. If the series ended there too, it would never
 * rise for a kill that ends the container, which on cgroup v2 each one does. */
static void add_killed_containers(struct metrics_page *p)
{
    static const int64_t one = 1;
    const struct kubelet *k = p->visit->kubelet;
    struct arena *a = p->visit->arena;
    struct pod_views pods = pods_list(k, a);
    for (const struct pod_view *pod = pods.items; pod < pods.items + pods.n; pod++) {
        LINKED_EACH (run, pod->seen.containers) {
            if (run->state != CRI_EXITED || !str_eq(run->reason, "OOMKilled") ||
                p->time_us - run->finished_us > OOM_SHOWN_US) {
                continue;
            }
            const char *parent = cgroups_pod_parent(k, a, pod->object);
            const struct subject subject = {run->name,
                                            cgroups_of_container(k, a, parent, run->id),
                                            run->image,
                                            run->id,
                                            meta_namespace(pod->object),
                                            meta_name(pod->object)};
            page_add_row(p, ROW_OOM_KILLS, labels_of(p, subject, NULL, NULL), &one);
        }
    }
}

static void add_machine(struct metrics_page *p)
{
    const struct node_facts *facts = p->visit->kubelet->facts;
    const char *machine = val_str(facts->info, "machineID");
    const char *uuid = val_str(facts->info, "systemUUID"); /* empty without DMI */
    const char *labels = PAGE_LABELS(p, "boot_id", val_str(facts->info, "bootID"), "machine_id",
                                     machine, "system_uuid", uuid[0] != '\0' ? uuid : machine);
    const struct machine_cpus cpus = node_stats_count_cpus(p->visit->arena, "/sys");
    page_add_gauge(p, "machine_cpu_cores", "Logical processors", labels, facts->n_cpus);
    page_add_gauge(p, "machine_cpu_physical_cores", "Cores", labels, cpus.n_cores);
    page_add_gauge(p, "machine_cpu_sockets", "Sockets", labels, cpus.n_sockets);
    page_add_gauge(p, "machine_memory_bytes", "Installed memory", labels, facts->memory_bytes);
    page_add_gauge(p, "machine_swap_bytes", "Swap space", labels, facts->swap_bytes);
    page_add_gauge(p, "machine_scrape_error", "Always 0", "", 0);
}

void visit_cadvisor_metrics(struct node_visit *v)
{
    struct metrics_page p = {.visit = v};
    const struct node_stats *node = node_stats_take(
        v->kubelet, v->task, v->arena, STATS_CONTAINERS | STATS_DETAILS | STATS_NETWORK, NULL);
    if (node != NULL) {
        add_rows(&p, node);
        add_killed_containers(&p);
    }
    page_add_families(&p, families);
    page_add_gauge(&p, "container_scrape_error", "1 if the runtime gave no statistics", "",
                   node == NULL);
    add_machine(&p);
    page_send(&p);
}
