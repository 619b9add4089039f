/* eviction.c - end pods when the node runs short, or when they exceed their own storage limits.
 *
 * Pods are measured only when a threshold is overdue or when one of them has such a limit.
 */
#include <sys/stat.h>

#include "api/kube/object/pod.h"
#include "base/metrics.h"
#include "controllers/frame/meta.h"
#include "controllers/kubelet/cluster/events.h"
#include "controllers/kubelet/cluster/report.h"
#include "controllers/kubelet/host/files.h"
#include "controllers/kubelet/pod/resources.h"
#include "controllers/kubelet/upkeep/stats.h"
#include "controllers/kubelet/upkeep/upkeep.h"
#include "controllers/kubelet/volume/volumes.h"

#define PERIOD_MS 10000u
#define START_PERIOD_MS 2000u /* until the pods are known */
#define REPORT_WAIT_S 3
#define REMOVAL_WAIT_S 10
#define CLEANUP_WAIT_S 30 /* beyond the grace period; then the next pod may be evicted */
#define STORAGE "ephemeral-storage"

/* A pod's own limits, by their names in the metrics. */
#define VOLUME_LIMIT "emptydirfs.limit"
#define POD_LIMIT "ephemeralpodfs.limit"
#define CONTAINER_LIMIT "ephemeralcontainerfs.limit"

static const char *bytes_text(struct arena *a, int64_t bytes)
{
    return quantity_text(a, quantity_of_int(bytes, QUANTITY_BINARY));
}

static bool is_evictable(const struct pod_view *pod)
{
    return pod->active && !pod->critical;
}

static bool find_pod(const struct kubelet *k, const struct pod_stats *stats, struct pod_view *pod)
{
    return stats != NULL && pods_find_uid(k, stats->uid, pod) && is_evictable(pod);
}

static struct counter *evictions(const struct kubelet *k, struct arena *a, const char *signal)
{
    return metrics_counter(k->metrics, "kubelet_evictions", "Evicted pods",
                           str_printf(a, "eviction_signal=\"%s\"", signal));
}

void upkeep_declare_evictions(const struct kubelet *k)
{
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < N_SIGNALS; i++) {
        evictions(k, a, eviction_signals[i].name);
    }
    STRINGS_EACH (limit, STRINGS(VOLUME_LIMIT, POD_LIMIT, CONTAINER_LIMIT)) {
        evictions(k, a, *limit);
    }
    arena_destroy(&a);
}

static void evict(struct kubelet *k, struct arena *a, const struct pod_view *pod,
                  const char *signal, struct pod_eviction eviction)
{
    counter_add(evictions(k, a, signal), 1);
    eviction.reason = "Evicted";
    pod_event(k, pod->object, NULL, "Warning", eviction.reason, "%s", eviction.message);
    pods_evict(k, val_str(pod->object, "metadata.uid"), &eviction);
}

/* What a container uses of STORAGE or of memory; 0 unless it runs. */
static int64_t container_usage(const struct pod_stats *pod, const char *name, const char *resource)
{
    LINKED_EACH (c, pod->containers) {
        if (str_eq(c->name, name)) {
            return str_eq(resource, STORAGE) ? c->layer.used.bytes + c->logs.used.bytes
                                             : c->load.usage.working_set_bytes;
        }
    }
    return 0;
}

/* --- pressure --- */

static bool images_are_apart(const struct kubelet *k)
{
    struct stat root;
    struct stat images;
    return k->upkeep->image_directory != NULL && stat(k->upkeep->image_directory, &images) == 0 &&
           stat(k->settings->root_dir, &root) == 0 && root.st_dev != images.st_dev;
}

static bool is_about_images(enum eviction_signal signal)
{
    return signal == SIGNAL_IMAGE_BYTES || signal == SIGNAL_IMAGE_INODES;
}

static int64_t usage_of(const struct kubelet *k, const struct pod_stats *stats,
                        enum eviction_signal signal)
{
    if (eviction_signals[signal].pressure != PRESSURE_DISK) {
        const struct cgroup_usage *usage = &stats->load.usage;
        return signal == SIGNAL_PIDS ? usage->n_processes : usage->working_set_bytes;
    }
    bool in_bytes = str_eq(eviction_signals[signal].resource, STORAGE);
    int64_t all = in_bytes ? stats->storage.used.bytes : stats->storage.used.inodes;
    if (!images_are_apart(k)) {
        return all;
    }
    int64_t layers = 0;
    LINKED_EACH (container, stats->containers) {
        layers += in_bytes ? container->layer.used.bytes : container->layer.used.inodes;
    }
    return is_about_images(signal) ? layers : all - layers;
}

/* The statistics of the pod that goes first, or NULL. */
static const struct pod_stats *choose(const struct kubelet *k, struct arena *a,
                                      const struct node_stats *node, enum eviction_signal signal)
{
    struct eviction_candidate first = {0};
    LINKED_EACH (stats, node->pods) {
        struct pod_view pod;
        if (find_pod(k, stats, &pod)) {
            struct quantity request =
                quantities_get(pod_requests(a, pod.object, 0), eviction_signals[signal].resource);
            struct eviction_candidate next = {
                .pod = stats,
                .priority = val_int(pod.object, "spec.priority"),
                .excess = usage_of(k, stats, signal) - quantity_value(request),
            };
            first = first.pod == NULL || eviction_precedes(next, first) ? next : first;
        }
    }
    return first.pod;
}

static const char *explain(struct arena *a, const struct val *pod, const struct pod_stats *stats,
                           const struct threshold *met, struct signal_level level)
{
    const char *resource = eviction_signals[met->signal].resource;
    struct bytes text = {0};
    bytes_printf(&text, "The node was low on resource: %s. Threshold quantity: %s, available: %s. ",
                 resource, bytes_text(a, threshold_value(met->limit, level.capacity)),
                 bytes_text(a, level.available));
    POD_EACH_CONTAINER (container, str_in(resource, STRINGS("memory", STORAGE)) ? pod : NULL) {
        const char *name = val_str(container, "name");
        int64_t used = container_usage(stats, name, resource);
        struct quantity request = quantities_get(val_at(container, "resources.requests"), resource);
        if (used > quantity_value(request)) {
            bytes_printf(&text,
                         "Container %s was using %s, request is %s, has larger consumption of %s. ",
                         name, bytes_text(a, used), quantity_text(a, request), resource);
        }
    }
    return str_take_bytes(a, &text);
}

static const struct threshold *measure(struct kubelet *k, struct arena *a,
                                       struct signal_level levels[N_SIGNALS])
{
    bool before[N_PRESSURES];
    memcpy(before, k->facts->pressure, sizeof(before));
    node_stats_levels(k, a, levels);
    const struct threshold *met =
        thresholds_step(&k->upkeep->thresholds, levels, loop_now_ms(k->loop), k->facts->pressure);
    if (memcmp(before, k->facts->pressure, sizeof(before)) != 0) {
        node_report_wake(k);
    }
    return met;
}

/* The next measurement must not blame other pods for what this one still holds. */
static void await_cleanup(struct kubelet *k, struct task *task, struct arena *a, const char *uid,
                          int64_t grace_s)
{
    const char *scratch = path_join(a, node_pod_dir(k, a, uid), "volumes/kubernetes.io~empty-dir");
    struct pod_view pod;
    int n_looks_released = 0;
    for (int64_t i = -CLEANUP_WAIT_S; i < grace_s && task_sleep(task, 1000); i++) {
        if (!pods_find_uid(k, uid, &pod) ||
            (!pod.active && pod.seen.containers == NULL && host_list(a, scratch)->len == 0)) {
            return;
        }
        /* The API server may be unable to take its status until the disk has room. */
        if (pod.released && ++n_looks_released > REPORT_WAIT_S) {
            pods_discard(k, uid);
        }
    }
}

/* Their layers and logs go before any image or running pod does. A static pod would run again. */
static void remove_finished_pods(struct kubelet *k, struct task *task, struct arena *a)
{
    bool some_remain = true;
    for (int i = 0; some_remain && i < REMOVAL_WAIT_S; i++) {
        struct pod_views pods = pods_list(k, a);
        some_remain = false;
        for (const struct pod_view *pod = pods.items; pod < pods.items + pods.n; pod++) {
            if (pod->released && pod->reported && pod->seen.containers != NULL &&
                !pod_is_static(pod->object)) {
                pods_discard(k, meta_uid(pod->object));
                some_remain = true;
            }
        }
        some_remain = some_remain && task_sleep(task, 1000);
    }
}

uint64_t upkeep_pressure(void *arg, struct task *task, struct arena *a)
{
    struct kubelet *k = arg;
    struct signal_level levels[N_SIGNALS];
    const struct threshold *met = measure(k, a, levels);
    if (met == NULL) {
        return PERIOD_MS;
    }
    uint64_t pause_ms = pods_are_known(k) ? PERIOD_MS : START_PERIOD_MS;
    enum eviction_signal signal = met->signal;
    bool on_disk = eviction_signals[signal].pressure == PRESSURE_DISK;
    node_event(k, "Warning", "EvictionThresholdMet", "Attempting to reclaim %s",
               eviction_signals[signal].resource);
    if (on_disk) {
        remove_finished_pods(k, task, a);
    }
    if (on_disk && (is_about_images(signal) || !images_are_apart(k))) {
        upkeep_free_images(k, task, a, INT64_MAX);
    }
    const struct node_stats *node =
        node_stats_take(k, task, a, STATS_CONTAINERS | (on_disk ? STATS_DISK : 0u), is_evictable);
    if (node == NULL) { /* a starved runtime may give no statistics; the cgroups still do */
        node = node_stats_take(k, task, a, on_disk ? STATS_DISK : 0u, is_evictable);
    }
    const struct pod_stats *stats = choose(k, a, node, signal);
    struct pod_view pod;
    if (measure(k, a, levels) != met || !find_pod(k, stats, &pod)) {
        return pause_ms;
    }
    int64_t grace_s = met->hard ? 0 : val_int(k->settings->config, "evictionMaxPodGracePeriod");
    evict(k, a, &pod, eviction_signals[signal].name,
          (struct pod_eviction){.message = explain(a, pod.object, stats, met, levels[signal]),
                                .grace_s = grace_s != 0 ? grace_s : 1,
                                .disruption = true});
    await_cleanup(k, task, a, stats->uid, grace_s > 0 ? grace_s : 0);
    return 0;
}

/* --- a pod's own limits --- */

static bool has_storage_limit(const struct pod_view *pod)
{
    bool found = false;
    VAL_EACH (volume, val_at(pod->object, "spec.volumes")) {
        found = found || val_has(volume, "emptyDir.sizeLimit");
    }
    POD_EACH_CONTAINER (container, pod->object) {
        found = found || val_has(container, "resources.limits." STORAGE);
    }
    return found && is_evictable(pod) && !pod->ending;
}

static bool exceeds(int64_t used, const struct val *limit)
{
    int64_t bytes_max = quantity_value(quantity_of(limit));
    return bytes_max > 0 && used > bytes_max;
}

/* Returns the message and sets *signal; NULL for a pod within its limits. */
static const char *broken_limit(struct arena *a, const struct val *pod,
                                const struct pod_stats *stats, const char **signal)
{
    LINKED_EACH (volume, stats->volumes) {
        const struct val *limit = val_at(
            val_find(val_at(pod, "spec.volumes"), "name", volume->name), "emptyDir.sizeLimit");
        if (exceeds(volume->disk.used.bytes, limit)) {
            *signal = VOLUME_LIMIT;
            return str_printf(a, "Usage of EmptyDir volume \"%s\" exceeds the limit \"%s\". ",
                              volume->name, val_str(limit, ""));
        }
    }
    const struct val *total = val_get(pod_limits(a, pod, 0), STORAGE);
    if (exceeds(stats->storage.used.bytes, total)) {
        *signal = POD_LIMIT;
        return str_printf(
            a, "Pod ephemeral local storage usage exceeds the total limit of containers %s. ",
            val_str(total, ""));
    }
    POD_EACH_CONTAINER (container, pod) {
        const char *name = val_str(container, "name");
        const struct val *limit = val_at(container, "resources.limits." STORAGE);
        if (exceeds(container_usage(stats, name, STORAGE), limit)) {
            *signal = CONTAINER_LIMIT;
            return str_printf(a, "Container %s exceeded its local ephemeral storage limit \"%s\". ",
                              name, val_str(limit, ""));
        }
    }
    return NULL;
}

uint64_t upkeep_storage_limits(void *arg, struct task *task, struct arena *a)
{
    struct kubelet *k = arg;
    if (!val_bool(k->settings->config, "localStorageCapacityIsolation")) {
        return PERIODIC_WHEN_WOKEN;
    }
    struct pod_views pods = pods_list(k, a);
    bool needed = false;
    for (size_t i = 0; i < pods.n; i++) {
        needed = needed || has_storage_limit(&pods.items[i]);
    }
    const struct node_stats *node =
        needed ? node_stats_take(k, task, a, STATS_CONTAINERS | STATS_DISK, has_storage_limit)
               : NULL;
    LINKED_EACH (stats, node != NULL ? node->pods : NULL) {
        struct pod_view pod;
        const char *signal = NULL;
        const char *message =
            find_pod(k, stats, &pod) ? broken_limit(a, pod.object, stats, &signal) : NULL;
        if (message != NULL) {
            evict(k, a, &pod, signal, (struct pod_eviction){.message = message, .grace_s = 1});
        }
    }
    return PERIOD_MS;
}
