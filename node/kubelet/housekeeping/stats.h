/* stats.h - what the node and its pods use.
 *
 * What        Measured when it is asked for. Node and pods come from their cgroups, containers from
 *             the runtime. A CPU rate covers the time since the previous survey.
 * Callers     eviction, the node's API.
 * Thread      the loop's, in a task.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_STATS_H
#define NODE_KUBELET_HOUSEKEEPING_STATS_H

#include "node/kubelet/host/cgroup_details.h"
#include "node/kubelet/housekeeping/thresholds.h"
#include "node/kubelet/run/pods.h"

enum stats_part {
    STATS_CONTAINERS = 1,
    STATS_NETWORK = 2,
    STATS_DISK = 4, /* walks logs and the pods' own volumes */
    /* Measure persistent volumes. One without a recent measurement is reported without a size. */
    STATS_CLAIMS = 8,
    STATS_DETAILS = 16, /* read cgroup_details for the node and the containers */
    STATS_PRESSURES = 32,
    STATS_URGENT = 64, /* the runtime gets only a moment to answer */
};

struct load_stats {
    int64_t start_us;
    struct cgroup_usage usage;
    int64_t nano_cores;
    int64_t memory_limit_bytes; /* 0: none */
    struct cgroup_pressures pressures;
};

struct link_stats {
    struct link_stats *next;
    const char *name;
    int64_t rx_bytes, rx_packets, rx_errors, rx_drops;
    int64_t tx_bytes, tx_packets, tx_errors, tx_drops;
};

struct network_stats {
    bool measured;
    struct link_stats *links, *main; /* `main` is eth0, or NULL */
};

struct container_stats {
    struct container_stats *next;
    const char *name, *id, *image;
    int64_t seen_s; /* when it was measured, in seconds since 1970 */
    struct load_stats load;
    struct cgroup_details details;
    struct disk_stats layer, logs;
};

struct volume_stats {
    struct volume_stats *next;
    const char *name;
    const char *claim; /* its PersistentVolumeClaim; NULL for the pod's own volumes */
    struct disk_stats disk;
    int64_t time_us; /* when it was measured */
};

struct pod_stats {
    struct pod_stats *next;
    const char *name, *namespace, *uid;
    const char *group;
    const char *sandbox_id, *sandbox_image; /* NULL if the pod's network is not measured */
    struct load_stats load;
    struct network_stats network;
    struct disk_stats storage;          /* ephemeral: layers, logs and its own volumes */
    struct container_stats *containers; /* the running ones */
    struct volume_stats *volumes;
};

struct node_stats {
    int64_t time_us;
    struct load_stats load, all_pods;
    struct cgroup_details details;
    struct network_stats network;
    struct disk_stats root, images;
    struct signal_level pids;
    struct pod_stats *pods;
};

struct machine_cpus {
    int64_t n_cores, n_sockets;
};

/* `parts` are stats_part bits. `wanted` picks among the active pods; NULL takes all.
 * Returns NULL when the runtime does not answer. */
struct node_stats *node_stats_take(struct kubelet *k, struct task *task, struct arena *a,
                                   unsigned parts, bool (*wanted)(const struct pod_view *pod));
/* Measure the eviction signals for memory and process IDs. It is cheap, needs no disk, and does not
 * suspend. */
void node_stats_levels(const struct kubelet *k, struct arena *a,
                       struct signal_level levels[N_SIGNALS]);
/* Measure the eviction signals for the disks. Returns whether images have a file system of their
 * own. */
bool node_stats_disk_levels(const struct kubelet *k, struct task *task,
                            struct signal_level levels[N_SIGNALS]);
/* The file system of a path, which may be NULL. It blocks, and may run on any thread. */
struct disk_stats node_stats_of_disk(const char *path);
/* Count the cores and sockets of the processors that are online. `sysfs` is the path at which sysfs
 * is mounted. */
struct machine_cpus node_stats_count_cpus(struct arena *a, const char *sysfs);
/* Ask the runtime where it keeps images. */
struct cri_disk node_stats_find_images(struct kubelet *k, struct task *task, struct arena *a);

#endif
