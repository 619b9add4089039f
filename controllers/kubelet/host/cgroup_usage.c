/* cgroup_usage.c - what control groups have used, from the files of cgroup v1 or v2. */
#include "controllers/kubelet/host/cgroups.h"
#include "controllers/kubelet/host/facts.h"
#include "controllers/kubelet/host/files.h"
#include "controllers/kubelet/kubelet.h"

static const char *read_file(const struct kubelet *k, struct arena *a, const char *group,
                             const char *file)
{
    return file_read(a, path_join(a, cgroups_directory(k, a, group, file), file));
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

/* `number` is "MAJOR:MINOR". It stands for a device that the kernel does not name. */
static const char *device_path(struct arena *a, const char *number)
{
    const char *facts = file_read(a, str_printf(a, "/sys/dev/block/%s/uevent", number));
    const char *name = strstr(facts, "DEVNAME=");
    if (name == NULL) {
        return number;
    }
    name += strlen("DEVNAME=");
    return str_printf(a, "/dev/%.*s", (int)strcspn(name, "\n"), name);
}

/* A line of v2 reads "8:0 rbytes=1 wbytes=2 rios=3 wios=4". */
static struct cgroup_io *io_of_v2(struct arena *a, const char *text)
{
    struct cgroup_io *first = NULL;
    struct cgroup_io **tail = &first;
    for (const char **line = str_split(a, text, '\n'); *line != NULL; line++) {
        const char **words = str_split(a, *line, ' ');
        if (strstr(*line, " rbytes=") != NULL) {
            const char *numbers = str_join(a, words, "\n");
            LINKED_APPEND(io, a, tail);
            *io = (struct cgroup_io){.device = device_path(a, words[0]),
                                     .read_bytes = file_number_in(numbers, "rbytes="),
                                     .written_bytes = file_number_in(numbers, "wbytes="),
                                     .n_reads = file_number_in(numbers, "rios="),
                                     .n_writes = file_number_in(numbers, "wios=")};
        }
    }
    return first;
}

/* Both files of v1 have lines such as "8:0 Read 1" and "8:0 Write 2". */
static struct cgroup_io *io_of_v1(struct arena *a, const char *bytes, const char *calls)
{
    struct cgroup_io *first = NULL;
    struct cgroup_io **tail = &first;
    for (const char **line = str_split(a, bytes, '\n'); *line != NULL; line++) {
        if (strstr(*line, " Read ") != NULL) {
            const char *number = str_split(a, *line, ' ')[0];
            const char *reads = str_printf(a, "%s Read ", number);
            const char *writes = str_printf(a, "%s Write ", number);
            LINKED_APPEND(io, a, tail);
            *io = (struct cgroup_io){.device = device_path(a, number),
                                     .read_bytes = file_number_in(bytes, reads),
                                     .written_bytes = file_number_in(bytes, writes),
                                     .n_reads = file_number_in(calls, reads),
                                     .n_writes = file_number_in(calls, writes)};
        }
    }
    return first;
}

/* Each runtime and driver has its own name for a container's group, but all contain the ID.
 * CRI-O's monitor has one too. */
static const char *container_group(const struct kubelet *k, struct arena *a, const char *pod_group,
                                   const char *id)
{
    VAL_EACH (name, host_list(a, cgroups_directory(k, a, pod_group, "memory"))) {
        if (strstr(name->string, id) != NULL && strstr(name->string, "conmon") == NULL) {
            return path_join(a, pod_group, name->string);
        }
    }
    return NULL;
}

struct cgroup_details cgroups_container_details(const struct kubelet *k, struct arena *a,
                                                const char *pod_group, const char *id)
{
    const char *group = container_group(k, a, pod_group, id);
    if (group == NULL) {
        return (struct cgroup_details){0};
    }
    bool v2 = k->facts->cgroup_v2;
    const char *cpu = read_file(k, a, group, "cpu.stat");
    const char *memory = read_file(k, a, group, "memory.stat");
    return (struct cgroup_details){
        .measured = true,
        .n_periods = file_number_in(cpu, "nr_periods "),
        .n_throttled_periods = file_number_in(cpu, "nr_throttled "),
        .cache_bytes = file_number_in(memory, v2 ? "file " : "total_cache "),
        .swap_bytes = v2 ? file_number_in(read_file(k, a, group, "memory.swap.current"), "")
                         : file_number_in(memory, "total_swap "),
        .io = v2 ? io_of_v2(a, read_file(k, a, group, "io.stat"))
                 : io_of_v1(a, read_file(k, a, group, "blkio.throttle.io_service_bytes"),
                            read_file(k, a, group, "blkio.throttle.io_serviced")),
    };
}
