/* facts.c - the machine, from /proc, /sys and /etc. */
#include "node/kubelet/host/facts.h"

#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statfs.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "api/kube/object/node_address.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/timestamp.h"
#include "base/ip.h"
#include "node/kubelet/host/address.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/housekeeping/thresholds.h"

#define HUGE_PAGES "/sys/kernel/mm/hugepages"
#define CGROUPS "/sys/fs/cgroup"
#define KIB 1024

static const char *const architectures[][2] = {
    {"x86_64", "amd64"}, {"aarch64", "arm64"}, {"armv7l", "arm"}, {"i686", "386"}};
static const char *const identifiers[][2] = {
    {"machineID", "/etc/machine-id"},
    {"systemUUID", "/sys/class/dmi/id/product_uuid"},
    {"bootID", "/proc/sys/kernel/random/boot_id"},
};

/* As upstream, the Node shows an empty or general value for a file that cannot be read. */
static const char *description_in(struct arena *a, const char *path)
{
    const char *unread = NULL;
    return str_trim(a, file_read_text(a, path, &unread));
}

static const char *os_image(struct arena *a)
{
    const char *at = strstr(description_in(a, "/etc/os-release"), "PRETTY_NAME=");
    if (at == NULL) {
        return "Linux";
    }
    at = strchr(at, '=') + 1;
    at += *at == '"';
    return str_of_slice(a, slice_of(at, strcspn(at, "\"\n")));
}

static struct val *node_info(struct arena *a, const struct node_config *settings)
{
    struct val *info = val_new_map(a);
    for (size_t i = 0; i < ARRAY_LEN(identifiers); i++) {
        val_set_str(a, info, identifiers[i][0], description_in(a, identifiers[i][1]));
    }
    struct utsname kernel;
    ASSERT(uname(&kernel) == 0);
    val_set_str(a, info, "kernelVersion", kernel.release);
    val_set_str(a, info, "osImage", os_image(a));
    val_set_str(a, info, "kubeletVersion", settings->version);
    val_set_str(a, info, "operatingSystem", "linux");
    val_set_str(a, info, "architecture", kernel.machine);
    for (size_t i = 0; i < ARRAY_LEN(architectures); i++) {
        if (str_eq(kernel.machine, architectures[i][0])) {
            val_set_str(a, info, "architecture", architectures[i][1]);
        }
    }
    return info;
}

static struct quantity bytes(int64_t n)
{
    return quantity_of_int(n, QUANTITY_BINARY);
}

static struct val *capacity(struct arena *a, const struct node_config *settings,
                            const struct node_facts *facts)
{
    struct val *all = val_new_map(a);
    int64_t n_pods = val_int(settings->config, "maxPods");
    int64_t by_cores = val_int(settings->config, "podsPerCore") * facts->n_cpus;
    n_pods = by_cores > 0 && by_cores < n_pods ? by_cores : n_pods;
    quantities_put(a, all, "cpu", quantity_of_int(facts->n_cpus, QUANTITY_DECIMAL));
    quantities_put(a, all, "memory", bytes(facts->memory_bytes));
    quantities_put(a, all, "pods", quantity_of_int(n_pods, QUANTITY_DECIMAL));
    struct statfs disk;
    if (val_bool(settings->config, "localStorageCapacityIsolation") &&
        statfs(settings->root_dir, &disk) == 0) {
        quantities_put(a, all, "ephemeral-storage",
                       quantity_of_int((int64_t)disk.f_blocks * disk.f_frsize, QUANTITY_DECIMAL));
    }
    VAL_EACH (name, host_list(a, HUGE_PAGES)) {
        int64_t page = file_number_in(name->string, "hugepages-") * KIB;
        const char *count =
            file_read_kernel(a, str_printf(a, HUGE_PAGES "/%s/nr_hugepages", name->string));
        quantities_put(a, all, str_printf(a, "hugepages-%s", quantity_text(a, bytes(page))),
                       bytes(page * file_number_in(count, "")));
    }
    val_sort_keys(all);
    return all;
}

struct quantity node_unreserved(const struct val *config, const char *resource,
                                struct quantity capacity)
{
    capacity = quantity_sub(capacity, quantities_get(val_get(config, "kubeReserved"), resource));
    return quantity_sub(capacity, quantities_get(val_get(config, "systemReserved"), resource));
}

static const char *find_allocatable(struct arena *a, const struct val *config,
                                    struct node_facts *facts)
{
    struct thresholds t = thresholds_of(config);
    facts->allocatable = val_new_map(a);
    VAL_EACH (amount, facts->capacity) {
        struct quantity left = node_unreserved(config, amount->key, quantity_of(amount));
        int64_t whole = quantity_value(quantity_of(amount));
        if (str_eq(amount->key, "memory")) {
            left = quantity_sub(
                left, bytes(facts->huge_pages_bytes + thresholds_hard(&t, SIGNAL_MEMORY, whole)));
        } else if (str_eq(amount->key, "ephemeral-storage")) {
            left = quantity_sub(left, bytes(thresholds_hard(&t, SIGNAL_NODE_BYTES, whole)));
        }
        if (quantity_sign(left) < 0) {
            return str_printf(a, "reservations and evictionHard need more %s than the node's %s",
                              amount->key, amount->string);
        }
        quantities_put(a, facts->allocatable, amount->key, left);
    }
    return NULL;
}

static void set_ip(struct node_facts *facts, size_t i, const char *text)
{
    (void)snprintf(facts->ip_texts[i], sizeof(facts->ip_texts[i]), "%s", text);
    facts->ips[i] = facts->ip_texts[i];
}

static const char *address_after(struct arena *a, const struct node_config *settings,
                                 const char *address)
{
    return settings->address_after != NULL
               ? settings->address_after(settings->address_arg, a, address)
               : host_address_after(a, address);
}

/* For a node that was given no address: IPv6 serves as long as the host has no IPv4. */
static const char *in_either_family(struct arena *a, const struct node_config *settings,
                                    const char *address)
{
    if (strchr(address, ':') == NULL && !str_starts(address, "127.")) {
        return address;
    }
    const char *ipv4 = address_after(a, settings, "127.0.0.1");
    const char *ipv6 = address_after(a, settings, strchr(address, ':') != NULL ? address : "::1");
    return str_starts(ipv4, "127.") && !str_eq(ipv6, "::1") ? ipv6 : ipv4;
}

static const char *find_ips(struct arena *a, const struct node_config *settings,
                            struct node_facts *facts)
{
    static const char *const any[] = {"0.0.0.0", NULL};
    const char *const *given = settings->node_ips != NULL ? settings->node_ips : any;
    for (size_t i = 0; given[i] != NULL; i++) {
        struct ip ip;
        if (!ip_parse(slice_str(given[i]), &ip) || i > 1 ||
            (i == 1 && str_eq(ip_family(&ip), ip_family_of(given[0])))) {
            return "--node-ip takes one IP address, or one of each family";
        }
        facts->ip_follows_host[i] = ip_is_unspecified(&ip);
        set_ip(facts, i,
               ip_is_unspecified(&ip) ? address_after(a, settings, host_address(a, ip.len != 4))
                                      : ip_text(a, &ip));
    }
    if (settings->node_ips == NULL) {
        const char *first = host_is_connected(a, false) ? facts->ips[0] : host_address(a, true);
        set_ip(facts, 0, in_either_family(a, settings, str_copy(a, first)));
    }
    return NULL;
}

/* The Node's main address, and then that of the other family. */
static void take_from_node(struct arena *a, const struct val *node, const char *ips[2])
{
    const struct node_addresses found = node_addresses_of(node);
    for (size_t i = 0; i < 2; i++) {
        const struct ip *ip = &found.of[found.main ^ i];
        ips[i] = ip->len != 0 ? ip_text(a, ip) : NULL;
    }
}

bool node_facts_follow_address(struct arena *a, const struct node_config *settings,
                               struct node_facts *facts)
{
    const char *now[3] = {NULL};
    if (settings->external_cloud) {
        take_from_node(a, facts->node, now);
    }
    const bool is_from_cloud = now[0] != NULL;
    for (size_t i = 0; !is_from_cloud && facts->ips[i] != NULL; i++) {
        const char *old = str_copy(a, facts->ips[i]);
        now[i] = facts->ip_follows_host[i] ? address_after(a, settings, old) : old;
        now[i] = settings->node_ips == NULL ? in_either_family(a, settings, now[i]) : now[i];
    }
    if (str_eq(str_join(a, now, ","), str_join(a, facts->ips, ","))) {
        return false;
    }
    facts->ips[1] = NULL;
    for (size_t i = 0; now[i] != NULL; i++) {
        set_ip(facts, i, now[i]);
    }
    return true;
}

/* user_namespaces(7): the first namespace maps all IDs to themselves. A kernel without that
 * feature has no such file. */
bool node_ids_are_mapped(const char *uid_map)
{
    char *rest = NULL;
    long long inner = strtoll(uid_map, &rest, 10);
    long long outer = strtoll(rest, &rest, 10);
    return uid_map[0] != '\0' &&
           (inner != 0 || outer != 0 || strtoll(rest, NULL, 10) != UINT32_MAX);
}

const char *node_facts_read(struct arena *a, const struct node_config *settings,
                            struct node_facts *facts)
{
    const char *memory = file_read_kernel(a, "/proc/meminfo");
    struct statfs cgroups;
    facts->memory_bytes = file_number_in(memory, "MemTotal:") * KIB;
    facts->swap_bytes = file_number_in(memory, "SwapTotal:") * KIB;
    facts->n_cpus = sysconf(_SC_NPROCESSORS_ONLN);
    facts->boot_time_us =
        file_number_in(file_read_kernel(a, "/proc/stat"), "btime ") * TIMESTAMP_SECOND;
    facts->cgroup_mount = CGROUPS;
    facts->cgroup_v2 = statfs(CGROUPS, &cgroups) == 0 && cgroups.f_type == CGROUP2_SUPER_MAGIC;
    facts->info = node_info(a, settings);
    if (facts->swap_bytes > 0) {
        val_set_int(a, facts->info, "swap.capacity", facts->swap_bytes);
    }
    val_set_bool(a, facts->info, "runningInUserNamespace",
                 node_ids_are_mapped(file_read_kernel(a, "/proc/self/uid_map")));
    facts->capacity = capacity(a, settings, facts);
    VAL_EACH (amount, facts->capacity) {
        facts->huge_pages_bytes +=
            resource_is_huge_pages(amount->key) ? quantity_value(quantity_of(amount)) : 0;
    }
    if (!host_is_mount("/proc")) {
        return "a node needs Linux 5.8 or later";
    }
    if (!facts->cgroup_v2 && val_bool(settings->config, "failCgroupV1")) {
        return "this machine has cgroup v1: switch to v2, or set failCgroupV1 to false";
    }
    if (facts->swap_bytes > 0 && val_bool(settings->config, "failSwapOn")) {
        return "this machine has swap: turn it off, or set failSwapOn to false";
    }
    const char *error = find_ips(a, settings, facts);
    return error != NULL ? error : find_allocatable(a, settings->config, facts);
}
