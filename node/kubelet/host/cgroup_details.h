/* cgroup_details.h - what a control group tells beyond the runtime's statistics.
 *
 * What        Counters and limits from the files of cgroup v1 or v2, in the same units.
 * Callers     statistics.
 * Thread      any; they read only what never changes in the kubelet's facts.
 */
#ifndef NODE_KUBELET_HOST_CGROUP_DETAILS_H
#define NODE_KUBELET_HOST_CGROUP_DETAILS_H

#include "node/kubelet/host/cgroups.h"

struct cgroup_io {
    struct cgroup_io *next;
    const char *device;
    int64_t read_bytes, written_bytes, n_reads, n_writes;
};

#define PRESSURE_N_SPANS 3u /* the averages over 10, 60 and 300 seconds */

/* For how long tasks have waited for a resource. */
struct cgroup_stall {
    int64_t total_ns; /* -1 if the kernel does not count it, as on v1 */
    double percent[PRESSURE_N_SPANS];
};

struct cgroup_pressure {
    /* `some` is the time in which at least one task was stalled, and `full` the time in which all
     * were. */
    struct cgroup_stall some, full;
};

struct cgroup_pressures {
    bool measured;
    struct cgroup_pressure cpu, memory, io;
};

/* A number is -1 if the kernel does not have it. */
struct cgroup_details {
    bool measured; /* false if there is no such group, as for a container in a virtual machine */
    int64_t user_ns, system_ns;
    int64_t shares, period_us;
    int64_t quota_us, n_periods, n_throttled_periods, throttled_ns; /* -1 without a CPU limit */
    int64_t cache_bytes, mapped_bytes, active_file_bytes, inactive_file_bytes;
    int64_t kernel_bytes, swap_bytes, peak_bytes;
    int64_t limit_bytes, swap_limit_bytes, reserved_bytes; /* 0 if it is not set */
    int64_t n_limit_hits, n_oom_kills;
    int64_t n_processes, n_threads;
    int64_t threads_max; /* 0 if there is no limit */
    struct cgroup_pressures pressures;
    struct cgroup_io *io;
};

/* Read the details of a control group, which is "/" for the whole machine. It may block. */
struct cgroup_details cgroups_details(const struct kubelet *k, struct arena *a, const char *group);
/* The same for the group of the container `id`, whatever the runtime has called it. */
struct cgroup_details cgroups_container_details(const struct kubelet *k, struct arena *a,
                                                const char *pod_group, const char *id);
/* Read only the pressure stall information of a group. `group` may be NULL. */
struct cgroup_pressures cgroups_pressures(const struct kubelet *k, struct arena *a,
                                          const char *group);
/* The group of the container `id`; NULL if it has none. It may block. */
const char *cgroups_find_container(const struct kubelet *k, struct arena *a, const char *pod_group,
                                   const char *id);
/* Returns the name that containerd or CRI-O gives the group of the container `id`, without checking
 * that it exists. */
const char *cgroups_of_container(const struct kubelet *k, struct arena *a, const char *pod_group,
                                 const char *id);

#endif
