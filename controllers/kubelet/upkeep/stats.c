/* stats.c - ask the runtime, describe all pods without a pause, then measure the disk aside. */
#include "controllers/kubelet/upkeep/stats.h"

#include <stdlib.h>
#include <sys/statvfs.h>

#include "base/dict.h"
#include "base/mem.h"
#include "controllers/frame/meta.h"
#include "controllers/kubelet/host/cgroup_limits.h"
#include "controllers/kubelet/host/cgroups.h"
#include "controllers/kubelet/host/files.h"
#include "controllers/kubelet/pod/resources.h"
#include "controllers/kubelet/upkeep/upkeep.h"
#include "controllers/kubelet/volume/volumes.h"

#define RATE_SPAN_MIN_US (5 * TIMESTAMP_SECOND) /* a younger sample is kept, with its rate */
#define SAMPLE_LIFE_US (600 * TIMESTAMP_SECOND)

/* One FsStats that is still to be filled. */
struct disk_question {
    struct disk_question *next;
    const char *path;
    struct val *answer;
    bool walks;      /* count the tree, not the whole file system */
    struct val *sum; /* the pod's ephemeral storage; NULL: it does not count */
};

struct claim_question {
    struct claim_question *next;
    struct claim_probe *probe;
    struct val *volumes, *answer; /* a pod's list, and the claim's element of it */
};

struct survey {
    struct kubelet *kubelet;
    struct arena *arena;
    unsigned parts;
    int64_t now_us;
    struct dict containers; /* the runtime's ContainerStats by id */
    struct val *samples;
    struct disk_question *questions;
    struct claim_question *claims;
};

static void disk_levels(const char *path, struct signal_level *bytes, struct signal_level *inodes)
{
    struct statvfs fs;
    if (path == NULL || statvfs(path, &fs) != 0) {
        fs = (struct statvfs){0};
    }
    *bytes = (struct signal_level){(int64_t)(fs.f_bavail * fs.f_frsize),
                                   (int64_t)(fs.f_blocks * fs.f_frsize)};
    *inodes = (struct signal_level){(int64_t)fs.f_ffree, (int64_t)fs.f_files};
}

static struct signal_level pid_level(struct arena *a)
{
    int64_t pids = host_number_in(host_read(a, "/proc/sys/kernel/pid_max"), "");
    int64_t threads = host_number_in(host_read(a, "/proc/sys/kernel/threads-max"), "");
    int64_t limit = pids < threads ? pids : threads;
    return (struct signal_level){
        limit - host_number_in(strchrnul(host_read(a, "/proc/loadavg"), '/'), "/"), limit};
}

static int64_t memory_for_pods(const struct kubelet *k)
{
    return quantity_value(node_unreserved(k->settings->config, "memory",
                                          quantities_get(k->facts->capacity, "memory")));
}

void node_stats_levels(const struct kubelet *k, struct arena *a,
                       struct signal_level levels[N_SIGNALS])
{
    int64_t all = k->facts->memory_bytes;
    int64_t for_pods = memory_for_pods(k);
    levels[SIGNAL_MEMORY] =
        (struct signal_level){all - cgroups_usage(k, a, "/").working_set_bytes, all};
    levels[SIGNAL_POD_MEMORY] = (struct signal_level){0};
    if (for_pods < all &&
        val_contains(val_get(k->settings->config, "enforceNodeAllocatable"), "pods")) {
        int64_t used = cgroups_usage(k, a, cgroups_of_all_pods(k, a)).working_set_bytes;
        levels[SIGNAL_POD_MEMORY] = (struct signal_level){for_pods - used, for_pods};
    }
    disk_levels(k->settings->root_dir, &levels[SIGNAL_NODE_BYTES], &levels[SIGNAL_NODE_INODES]);
    disk_levels(k->upkeep->image_directory, &levels[SIGNAL_IMAGE_BYTES],
                &levels[SIGNAL_IMAGE_INODES]);
    levels[SIGNAL_PIDS] = pid_level(a);
}

const struct val *node_stats_find_images(struct kubelet *k, struct task *task, struct arena *a)
{
    const struct val *reply = rpc_call(k->images, task, a, &cri_image_fs_info, NULL).reply;
    const struct val *usage = val_first(val_get(reply, "image_filesystems"));
    if (usage != NULL && k->upkeep->image_directory == NULL) {
        k->upkeep->image_directory = xstrdup(val_str(usage, "fs_id.mountpoint"));
    }
    return usage;
}

/* A new map under `key`, with the time of the survey. */
static struct val *section(const struct survey *s, struct val *entry, const char *key)
{
    struct val *map = val_ensure(s->arena, entry, key, VAL_MAP);
    timestamp_set(s->arena, map, "time", s->now_us, TIMESTAMP_MICROS);
    return map;
}

static int64_t cpu_rate(struct survey *s, const char *key, int64_t cpu_ns, int64_t start_us)
{
    const struct val *old = val_get(s->samples, key);
    int64_t span_us = s->now_us - val_int_or(old, "at", start_us);
    int64_t used_ns = cpu_ns - val_int(old, "ns");
    if (old != NULL && span_us < RATE_SPAN_MIN_US) {
        return val_int(old, "rate");
    }
    int64_t rate =
        span_us > 0 && used_ns > 0 ? (int64_t)((double)used_ns * 1e6 / (double)span_us) : 0;
    struct val *sample = val_put(s->arena, s->samples, key, val_new_map(s->arena));
    val_set_int(s->arena, sample, "at", s->now_us);
    val_set_int(s->arena, sample, "ns", cpu_ns);
    val_set_int(s->arena, sample, "rate", rate);
    return rate;
}

static void add_usage(struct survey *s, struct val *entry, const char *key, int64_t start_us,
                      struct cgroup_usage usage, int64_t memory_limit)
{
    struct arena *a = s->arena;
    timestamp_set(a, entry, "startTime", start_us, TIMESTAMP_SECONDS);
    struct val *cpu = section(s, entry, "cpu");
    val_set_int(a, cpu, "usageNanoCores", cpu_rate(s, key, usage.cpu_ns, start_us));
    val_set_int(a, cpu, "usageCoreNanoSeconds", usage.cpu_ns);
    struct val *memory = section(s, entry, "memory");
    if (memory_limit > usage.working_set_bytes) {
        val_set_int(a, memory, "availableBytes", memory_limit - usage.working_set_bytes);
    }
    val_set_int(a, memory, "usageBytes", usage.memory_bytes);
    val_set_int(a, memory, "workingSetBytes", usage.working_set_bytes);
    val_set_int(a, memory, "rssBytes", usage.rss_bytes);
    val_set_int(a, memory, "pageFaults", usage.n_faults);
    val_set_int(a, memory, "majorPageFaults", usage.n_major_faults);
}

/* `process` is a name in /proc. */
static void add_network(const struct survey *s, struct val *entry, const char *process)
{
    static const char *const columns[] = {
        "rxBytes", [2] = "rxErrors", [8] = "txBytes", [10] = "txErrors"};
    struct arena *a = s->arena;
    struct val *network = section(s, entry, "network");
    const char *table = host_read(a, str_printf(a, "/proc/%s/net/dev", process));
    for (const char **line = str_split(a, table, '\n'); *line != NULL; line++) {
        char *numbers = str_trim(a, *line);
        const char *name = strsep(&numbers, ":");
        if (numbers == NULL || str_eq(name, "lo") || str_starts(name, "veth")) {
            continue;
        }
        struct val *interface =
            val_push(val_ensure(a, network, "interfaces", VAL_LIST), val_new_map(a));
        val_set_str(a, interface, "name", name);
        for (size_t i = 0; i < ARRAY_LEN(columns); i++) {
            int64_t number = strtoll(numbers, &numbers, 10);
            if (columns[i] != NULL) {
                val_set_int(a, interface, columns[i], number);
            }
        }
        VAL_EACH (member, str_eq(name, "eth0") ? interface : NULL) {
            val_carry(a, network, interface, member->key);
        }
    }
}

/* --- the disk --- */

static void add_used(struct arena *a, struct val *fs, struct host_usage usage)
{
    val_set_int(a, fs, "usedBytes", val_int(fs, "usedBytes") + usage.bytes);
    val_set_int(a, fs, "inodesUsed", val_int(fs, "inodesUsed") + usage.inodes);
}

static struct host_usage runtime_usage(const struct val *usage)
{
    return (struct host_usage){val_int(usage, "used_bytes.value"),
                               val_int(usage, "inodes_used.value")};
}

static void ask_disk(struct survey *s, const char *path, struct val *answer, bool walks,
                     struct val *sum)
{
    struct disk_question *q = xarena_alloc(s->arena, sizeof(*q));
    *q = (struct disk_question){s->questions, path, answer, walks, sum};
    s->questions = q;
}

/* Returns the usage of the whole file system. */
static struct host_usage describe_disk(struct arena *a, struct val *answer,
                                       const struct statvfs *fs)
{
    val_set_int(a, answer, "availableBytes", (int64_t)(fs->f_bavail * fs->f_frsize));
    val_set_int(a, answer, "capacityBytes", (int64_t)(fs->f_blocks * fs->f_frsize));
    val_set_int(a, answer, "inodesFree", (int64_t)fs->f_ffree);
    val_set_int(a, answer, "inodes", (int64_t)fs->f_files);
    return (struct host_usage){(int64_t)((fs->f_blocks - fs->f_bfree) * fs->f_frsize),
                               (int64_t)(fs->f_files - fs->f_ffree)};
}

static void answer_claim_questions(const struct survey *s, struct task *task)
{
    for (const struct claim_question *q = s->claims; q != NULL; q = q->next) {
        struct statvfs fs;
        if (claim_probe_end(q->probe, task, &fs)) {
            add_used(s->arena, q->answer, describe_disk(s->arena, q->answer, &fs));
        } else {
            val_detach(q->volumes, q->answer);
        }
    }
}

static void answer_disk_questions(void *arg)
{
    const struct survey *s = arg;
    struct arena *a = s->arena;
    for (const struct disk_question *q = s->questions; q != NULL; q = q->next) {
        struct statvfs fs;
        if (statvfs(q->path, &fs) != 0) {
            continue;
        }
        struct host_usage used = describe_disk(a, q->answer, &fs);
        used = q->walks ? host_tree_usage(q->path) : used;
        if (!val_has(q->answer, "usedBytes")) {
            add_used(a, q->answer, used);
        }
        if (q->sum != NULL && !host_is_mount(q->path)) { /* a mount is in memory */
            add_used(a, q->sum, used);
        }
    }
}

static struct val *add_volume(struct survey *s, struct val *entry, const char *name)
{
    struct arena *a = s->arena;
    struct val *volume = val_push(val_ensure(a, entry, "volume", VAL_LIST), val_new_map(a));
    timestamp_set(a, volume, "time", s->now_us, TIMESTAMP_MICROS);
    val_set_str(a, volume, "name", name);
    return volume;
}

static void add_volumes(struct survey *s, struct val *entry, const struct val *pod, struct val *sum)
{
    struct arena *a = s->arena;
    const char *uid = meta_uid(pod);
    if ((s->parts & STATS_DISK) != 0) {
        VAL_EACH (path, node_volumes_on_disk(s->kubelet, a, uid)) {
            ask_disk(s, path->string, add_volume(s, entry, path->key), true, sum);
        }
    }
    VAL_EACH (state, (s->parts & STATS_CLAIMS) != 0 ? node_volumes_of(s->kubelet, a, uid) : NULL) {
        if (val_has(state, "claim")) {
            struct val *volume = add_volume(s, entry, state->key);
            val_set_str(a, volume, "pvcRef.name", val_str(state, "claim"));
            val_set_str(a, volume, "pvcRef.namespace", meta_namespace(pod));
            struct claim_probe *probe = claim_probe_begin(s->kubelet, val_str(state, "path"));
            struct claim_question *q = xarena_alloc(a, sizeof(*q));
            *q = (struct claim_question){s->claims, probe, val_get(entry, "volume"), volume};
            s->claims = q;
        }
    }
}

/* --- pods and node --- */

static struct val *describe_container(struct survey *s, const struct val *pod,
                                      const struct val *container, const struct val *stats,
                                      struct val *sum)
{
    struct arena *a = s->arena;
    const struct cgroup_usage usage = {
        .cpu_ns = val_int(stats, "cpu.usage_core_nano_seconds.value"),
        .memory_bytes = val_int(stats, "memory.usage_bytes.value"),
        .working_set_bytes = val_int(stats, "memory.working_set_bytes.value"),
        .rss_bytes = val_int(stats, "memory.rss_bytes.value"),
        .n_faults = val_int(stats, "memory.page_faults.value"),
        .n_major_faults = val_int(stats, "memory.major_page_faults.value"),
    };
    struct val *entry = val_new_map(a);
    const char *name = val_str(container, "metadata.name");
    const struct val *limit = val_at(pod_container_named(pod, name), "resources.limits.memory");
    val_set_str(a, entry, "name", name);
    add_usage(s, entry, val_str(container, "id"), val_int(container, "started_at") / 1000, usage,
              quantity_value(quantity_of(limit)));
    const struct val *layer = val_get(stats, "writable_layer");
    struct val *rootfs = section(s, entry, "rootfs");
    add_used(a, rootfs, runtime_usage(layer));
    if (sum != NULL) {
        const char *log = val_str(container, "log_path");
        add_used(a, sum, runtime_usage(layer));
        ask_disk(s, val_str(layer, "fs_id.mountpoint"), rootfs, false, NULL);
        ask_disk(s, str_of_slice(a, slice_of(log, (size_t)(basename(log) - log))),
                 section(s, entry, "logs"), true, sum);
    }
    return entry;
}

static struct val *describe_pod(struct survey *s, const struct pod_view *pod)
{
    struct arena *a = s->arena;
    struct val *entry = val_new_map(a);
    val_set_str(a, entry, "podRef.name", meta_name(pod->object));
    val_set_str(a, entry, "podRef.namespace", meta_namespace(pod->object));
    val_set_str(a, entry, "podRef.uid", meta_uid(pod->object));
    const char *group = cgroups_pod_parent(s->kubelet, a, pod->object);
    struct cgroup_usage usage = cgroups_usage(s->kubelet, a, group);
    add_usage(s, entry, group, timestamp_at(pod->status, "startTime"), usage,
              cgroup_limits_of_pod(a, pod->object, 0).memory_bytes);
    val_set_int(a, entry, "process_stats.process_count", usage.n_processes);
    struct val *sum = NULL;
    if ((s->parts & STATS_DISK) != 0) {
        const char *directory = node_pod_dir(s->kubelet, a, meta_uid(pod->object));
        sum = section(s, entry, "ephemeral-storage");
        add_used(a, sum, host_tree_usage(host_join(a, directory, "etc-hosts")));
        ask_disk(s, directory, sum, false, NULL);
        ask_disk(s, host_join(a, directory, "containers"), val_new_map(a), true,
                 sum); /* termination logs */
    }
    struct val *containers = val_add(entry, "containers", val_new_list(a));
    VAL_EACH (container, pod->containers) {
        const struct val *stats = dict_get(&s->containers, val_slice(container, "id"));
        if (stats != NULL && val_str_is(container, "state", "CONTAINER_RUNNING")) {
            val_push(containers, describe_container(s, pod->object, container, stats, sum));
        }
    }
    int pid = (int)val_int(val_find(pod->sandboxes, "state", "SANDBOX_READY"), "pid");
    if ((s->parts & STATS_NETWORK) != 0 && pid > 0) {
        add_network(s, entry, str_printf(a, "%d", pid));
    }
    add_volumes(s, entry, pod->object, sum);
    return entry;
}

static struct val *describe_node(struct survey *s, const struct val *image_usage)
{
    struct kubelet *k = s->kubelet;
    struct arena *a = s->arena;
    struct val *node = val_new_map(a);
    val_set_str(a, node, "nodeName", k->settings->name);
    struct val *pods = val_push(val_add(node, "systemContainers", val_new_list(a)), val_new_map(a));
    val_set_str(a, pods, "name", "pods");
    add_usage(s, pods, "pods", k->facts->boot_time_us,
              cgroups_usage(k, a, cgroups_of_all_pods(k, a)), memory_for_pods(k));
    add_usage(s, node, "/", k->facts->boot_time_us, cgroups_usage(k, a, "/"),
              k->facts->memory_bytes);
    if ((s->parts & STATS_NETWORK) != 0) {
        add_network(s, node, "self");
    }
    if ((s->parts & STATS_DISK) != 0) {
        ask_disk(s, k->settings->root_dir, section(s, node, "fs"), false, NULL);
        for (const char *const *path = STRINGS("runtime.imageFs", "runtime.containerFs");
             *path != NULL; path++) {
            struct val *fs = section(s, node, *path);
            add_used(a, fs, runtime_usage(image_usage));
            ask_disk(s, val_str(image_usage, "fs_id.mountpoint"), fs, false, NULL);
        }
    }
    struct signal_level pids = pid_level(a);
    struct val *limit = section(s, node, "rlimit");
    val_set_int(a, limit, "maxpid", pids.capacity);
    val_set_int(a, limit, "curproc", pids.capacity - pids.available);
    return node;
}

struct val *node_stats_summary(struct kubelet *k, struct task *task, struct arena *a,
                               unsigned parts, bool (*wanted)(const struct pod_view *pod))
{
    const struct val *image_usage =
        (parts & STATS_DISK) != 0 ? node_stats_find_images(k, task, a) : NULL;
    struct survey s = {.kubelet = k, .arena = a, .parts = parts, .samples = val_new_map(a)};
    if ((parts & STATS_CONTAINERS) != 0) {
        const struct val *reply =
            rpc_call(k->runtime, task, a, &cri_list_container_stats, NULL).reply;
        if (reply == NULL) {
            return NULL;
        }
        s.containers = dict_of_elements(a, val_get(reply, "stats"), "attributes.id");
    }
    s.now_us = kubelet_now_us();
    VAL_EACH (sample, k->upkeep->cpu_samples) {
        if (llabs(s.now_us - val_int(sample, "at")) < SAMPLE_LIFE_US) {
            val_add(s.samples, str_copy(a, sample->key), val_copy(a, sample));
        }
    }
    struct val *summary = val_new_map(a);
    val_add(summary, "node", describe_node(&s, image_usage));
    struct val *entries = val_add(summary, "pods", val_new_list(a));
    struct pod_views pods = pods_list(k, a);
    for (size_t i = 0; i < pods.n; i++) {
        if (pods.items[i].active && (wanted == NULL || wanted(&pods.items[i]))) {
            val_push(entries, describe_pod(&s, &pods.items[i]));
        }
    }
    free(k->upkeep->cpu_samples);
    k->upkeep->cpu_samples = val_freeze(s.samples);
    if (s.questions != NULL) {
        host_offload(task, answer_disk_questions, &s);
    }
    answer_claim_questions(&s, task);
    return summary;
}
