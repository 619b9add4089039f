/* cgroup_details.c - a table of where each version keeps a number, and the disks' counters. */
#include "node/kubelet/host/cgroup_details.h"

#include <stdlib.h>

#include "node/kubelet/host/facts.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/kubelet.h"

#define NO_LIMIT_MIN (INT64_C(1) << 62) /* v1 shows "no limit" as a number above this one */
#define US 1000
#define TICK 10000000 /* the kernel shows programs 100 ticks a second */
#define AT(field) offsetof(struct cgroup_details, field)

/* The number is in the line that begins with `key`, after `mark`. "max" counts as 0. */
struct source {
    const char *file; /* NULL: this version lacks the number */
    const char *key, *mark;
    int64_t unit_ns; /* of a time; else 0 */
};

/* Rows of one file stand together, so that it is read once. */
static const struct {
    size_t offset;
    struct source v1, v2;
} places[] = {
    {AT(user_ns),
     {"cpuacct.stat", "user ", .unit_ns = TICK},
     {"cpu.stat", "user_usec ", .unit_ns = US}},
    {AT(system_ns),
     {"cpuacct.stat", "system ", .unit_ns = TICK},
     {"cpu.stat", "system_usec ", .unit_ns = US}},
    {AT(n_periods), {"cpu.stat", .key = "nr_periods "}, {"cpu.stat", .key = "nr_periods "}},
    {AT(n_throttled_periods),
     {"cpu.stat", .key = "nr_throttled "},
     {"cpu.stat", .key = "nr_throttled "}},
    {AT(throttled_ns),
     {"cpu.stat", .key = "throttled_time "},
     {"cpu.stat", "throttled_usec ", .unit_ns = US}},
    {AT(shares), {.file = "cpu.shares"}, {.file = "cpu.weight"}},
    {AT(quota_us), {.file = "cpu.cfs_quota_us"}, {.file = "cpu.max"}},
    {AT(period_us), {.file = "cpu.cfs_period_us"}, {"cpu.max", .mark = " "}},
    {AT(cache_bytes), {"memory.stat", .key = "total_cache "}, {"memory.stat", .key = "file "}},
    {AT(mapped_bytes),
     {"memory.stat", .key = "total_mapped_file "},
     {"memory.stat", .key = "file_mapped "}},
    {AT(active_file_bytes),
     {"memory.stat", .key = "total_active_file "},
     {"memory.stat", .key = "active_file "}},
    {AT(inactive_file_bytes),
     {"memory.stat", .key = "total_inactive_file "},
     {"memory.stat", .key = "inactive_file "}},
    {AT(swap_bytes), {"memory.stat", .key = "total_swap "}, {.file = "memory.swap.current"}},
    {AT(kernel_bytes), {.file = "memory.kmem.usage_in_bytes"}, {"memory.stat", .key = "kernel "}},
    {AT(peak_bytes), {.file = "memory.max_usage_in_bytes"}, {.file = "memory.peak"}},
    {AT(limit_bytes), {.file = "memory.limit_in_bytes"}, {.file = "memory.max"}},
    {AT(swap_limit_bytes), {.file = "memory.memsw.limit_in_bytes"}, {.file = "memory.swap.max"}},
    {AT(reserved_bytes), {.file = "memory.soft_limit_in_bytes"}, {.file = "memory.min"}},
    {AT(n_limit_hits), {.file = "memory.failcnt"}, {"memory.events", .key = "max "}},
    {AT(n_oom_kills),
     {"memory.oom_control", .key = "oom_kill "},
     {"memory.events", .key = "oom_kill "}},
    {AT(n_threads), {.file = "pids.current"}, {.file = "pids.current"}},
    {AT(threads_max), {.file = "pids.max"}, {.file = "pids.max"}},
};

static const char *read_file(const struct kubelet *k, struct arena *a, const char *group,
                             const char *file)
{
    return file_read_kernel(a, path_join(a, cgroups_directory(k, a, group, file), file));
}

static int64_t number_of(const struct source *source, const char *text)
{
    const char *key = str_or(source->key, "");
    while (*text != '\0' && !str_starts(text, key)) {
        text = strchrnul(text, '\n');
        text += *text == '\n';
    }
    const char *mark = str_or(source->mark, "");
    const char *at = *text != '\0' ? strstr(text + strlen(key), mark) : NULL;
    if (at == NULL) {
        return -1;
    }
    int64_t value = strtoll(at + strlen(mark), NULL, 10);
    return value > NO_LIMIT_MIN ? 0 : source->unit_ns != 0 ? value * source->unit_ns : value;
}

static int64_t count_processes(const struct kubelet *k, struct arena *a, const char *group)
{
    int64_t n = 0;
    const char *path = path_join(a, cgroups_directory(k, a, group, "memory"), "cgroup.procs");
    for (const char *at = file_read_kernel(a, path); *at != '\0'; at++) {
        n += *at == '\n';
    }
    return n;
}

/* `number` is "MAJOR:MINOR". It stands for a device that the kernel does not name. */
static const char *device_path(struct arena *a, const char *number)
{
    const char *facts = file_read_kernel(a, str_printf(a, "/sys/dev/block/%s/uevent", number));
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

/* A line reads "some avg10=0.12 avg60=0.05 avg300=0.01 total=4500", with the total in microseconds. */
static struct cgroup_stall stall_of(const char *text, const char *key)
{
    static const char *const spans[PRESSURE_N_SPANS] = {"avg10=", "avg60=", "avg300="};
    struct cgroup_stall stall = {
        .total_ns = number_of(&(struct source){.key = key, .mark = "total=", .unit_ns = US}, text)};
    for (size_t i = 0; stall.total_ns >= 0 && i < PRESSURE_N_SPANS; i++) {
        const char *at = strstr(strstr(text, key), spans[i]);
        stall.percent[i] = at != NULL ? strtod(at + strlen(spans[i]), NULL) : 0;
    }
    return stall;
}

static struct cgroup_pressure pressure_of(const struct kubelet *k, struct arena *a,
                                          const char *group, const char *file)
{
    const char *text = k->facts->cgroup_v2 && group != NULL ? read_file(k, a, group, file) : "";
    return (struct cgroup_pressure){stall_of(text, "some "), stall_of(text, "full ")};
}

struct cgroup_pressures cgroups_pressures(const struct kubelet *k, struct arena *a,
                                          const char *group)
{
    struct cgroup_pressures all = {.cpu = pressure_of(k, a, group, "cpu.pressure"),
                                   .memory = pressure_of(k, a, group, "memory.pressure"),
                                   .io = pressure_of(k, a, group, "io.pressure")};
    all.measured = all.cpu.some.total_ns >= 0; /* the kernel has all three, or none */
    return all;
}

struct cgroup_details cgroups_details(const struct kubelet *k, struct arena *a, const char *group)
{
    bool v2 = k->facts->cgroup_v2;
    struct cgroup_details d = {.measured = true, .n_processes = count_processes(k, a, group)};
    const char *file = "";
    const char *text = "";
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        const struct source *source = v2 ? &places[i].v2 : &places[i].v1;
        if (source->file != NULL && !str_eq(source->file, file)) {
            file = source->file;
            text = read_file(k, a, group, file);
        }
        int64_t value = source->file != NULL ? number_of(source, text) : -1;
        memcpy((char *)&d + places[i].offset, &value, sizeof(value));
    }
    if (d.quota_us <= 0) {
        d.quota_us = d.n_periods = d.n_throttled_periods = d.throttled_ns = -1;
    }
    if (v2 && d.shares > 0) { /* weights from 1 to 10,000 stand for shares from 2 to 262,144 */
        d.shares = 2 + (d.shares - 1) * 262142 / 9999;
    }
    d.swap_bytes = d.swap_bytes > 0 ? d.swap_bytes : 0; /* also without accounting of swap */
    d.pressures = cgroups_pressures(k, a, group);
    d.io = v2 ? io_of_v2(a, read_file(k, a, group, "io.stat"))
              : io_of_v1(a, read_file(k, a, group, "blkio.throttle.io_service_bytes"),
                         read_file(k, a, group, "blkio.throttle.io_serviced"));
    return d;
}

/* Each runtime and driver has its own name for a container's group, but all contain the ID.
 * CRI-O's monitor has one too. */
const char *cgroups_find_container(const struct kubelet *k, struct arena *a, const char *pod_group,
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
    const char *group = cgroups_find_container(k, a, pod_group, id);
    return group != NULL ? cgroups_details(k, a, group) : (struct cgroup_details){0};
}

const char *cgroups_of_container(const struct kubelet *k, struct arena *a, const char *pod_group,
                                 const char *id)
{
    bool is_scope = str_ends(pod_group, ".slice");
    const char *prefix = str_eq(k->facts->runtime_name, "cri-o") ? "crio-"
                         : is_scope                              ? "cri-containerd-"
                                                                 : "";
    return str_printf(a, "%s/%s%s%s", pod_group, prefix, id, is_scope ? ".scope" : "");
}
