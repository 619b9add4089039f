/* cgroup_usage.c - what control groups have used, from the files of cgroup v1 or v2. */
#include "node/kubelet/host/cgroups.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/kubelet.h"

static const char *read_file(const struct kubelet *k, struct arena *a, const char *group,
                             const char *file)
{
    return file_read_kernel(a, path_join(a, cgroups_directory(k, a, group, file), file));
}

struct cgroup_usage cgroups_usage(const struct kubelet *k, struct arena *a, const char *group)
{
    bool v2 = k->facts->cgroup_v2;
    const char *cpu = read_file(k, a, group, v2 ? "cpu.stat" : "cpuacct.usage");
    const char *used = read_file(k, a, group, v2 ? "memory.current" : "memory.usage_in_bytes");
    const char *memory = read_file(k, a, group, "memory.stat");
    struct cgroup_usage usage = {
        .cpu_ns = v2 ? file_number_in(cpu, "usage_usec ") * 1000 : file_number_in(cpu, ""),
        .memory_bytes = file_number_in(used, ""),
        .rss_bytes = file_number_in(memory, v2 ? "anon " : "total_rss "),
        .n_faults = file_number_in(memory, v2 ? "pgfault " : "total_pgfault "),
        .n_major_faults = file_number_in(memory, v2 ? "pgmajfault " : "total_pgmajfault "),
        .n_processes = file_number_in(read_file(k, a, group, "pids.current"), ""),
    };
    if (used[0] == '\0') { /* the top of v2 has no memory.current */
        usage.memory_bytes = usage.rss_bytes + file_number_in(memory, "file ");
    }
    int64_t inactive = file_number_in(memory, v2 ? "inactive_file " : "total_inactive_file ");
    usage.working_set_bytes = usage.memory_bytes > inactive ? usage.memory_bytes - inactive : 0;
    return usage;
}

int64_t cgroups_unreclaimable_bytes(const struct kubelet *k, struct arena *a, const char *group)
{
    const char *memory = read_file(k, a, group, "memory.stat");
    return cgroups_usage(k, a, group).working_set_bytes -
           file_number_in(memory, k->facts->cgroup_v2 ? "active_file " : "total_active_file ") -
           file_number_in(memory, "slab_reclaimable ");
}

int64_t cgroups_count_oom_kills(const struct kubelet *k, struct arena *a, const char *group)
{
    return file_number_in(read_file(k, a, group, "memory.events"), "oom_kill ");
}
