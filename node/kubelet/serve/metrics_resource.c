/* metrics_resource.c - /metrics/resource, which metrics-server reads. */
#include "node/kubelet/serve/metrics_page.h"

#define NODE(field) .kind = ROW_NODE, offsetof(struct node_stats, field)
#define POD(field) .kind = ROW_POD, offsetof(struct pod_stats, field)
#define CONTAINER(field) .kind = ROW_CONTAINER, offsetof(struct container_stats, field)

static const struct page_family families[] = {
    {"container_cpu_usage_seconds_total", CONTAINER(load.usage.cpu_ns), "CPU time used"},
    {"container_memory_working_set_bytes", CONTAINER(load.usage.working_set_bytes), "Working set"},
    {"container_start_time_seconds", CONTAINER(load.start_us), "Start, since 1970"},
    {"node_cpu_usage_seconds_total", NODE(load.usage.cpu_ns), "CPU time used"},
    {"node_memory_working_set_bytes", NODE(load.usage.working_set_bytes), "Working set"},
    {"pod_cpu_usage_seconds_total", POD(load.usage.cpu_ns), "CPU time used"},
    {"pod_memory_working_set_bytes", POD(load.usage.working_set_bytes), "Working set"},
    {0},
};

/* metrics-server expects the labels in this order. */
static void add_rows(struct metrics_page *p, const struct node_stats *node)
{
    p->time_us = node->time_us;
    page_add_row(p, ROW_NODE, "", node);
    LINKED_EACH (pod, node->pods) {
        page_add_row(p, ROW_POD, PAGE_LABELS(p, "namespace", pod->namespace, "pod", pod->name),
                     pod);
        LINKED_EACH (container, pod->containers) {
            page_add_row(p, ROW_CONTAINER,
                         PAGE_LABELS(p, "container", container->name, "namespace", pod->namespace,
                                     "pod", pod->name),
                         container);
        }
    }
}

void visit_resource_metrics(struct node_visit *v)
{
    struct metrics_page p = {.visit = v};
    const struct node_stats *node =
        node_stats_take(v->kubelet, v->task, v->arena, STATS_CONTAINERS, NULL);
    if (node != NULL) {
        add_rows(&p, node);
    }
    page_add_families(&p, families);
    page_add_gauge(&p, "resource_scrape_error", "1 if the runtime gave no statistics", "",
                   node == NULL);
    page_send(&p);
}
