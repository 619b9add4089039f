/* facts.h - what the kubelet knows about its machine and its Node.
 *
 * What        Plain values. facts.c reads the machine once; the fields below say what changes.
 * Callers     everything in node/kubelet.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_HOST_FACTS_H
#define NODE_KUBELET_HOST_FACTS_H

#include <netinet/in.h>

#include "api/kube/object/quantity.h"
#include "node/kubelet/host/config.h"

enum node_pressure { PRESSURE_MEMORY, PRESSURE_DISK, PRESSURE_PID, N_PRESSURES };

struct node_facts {
    const char *ips[3]; /* one or two, then NULL; they point into `ip_texts` */
    char ip_texts[2][INET6_ADDRSTRLEN];
    /* Whether each of `ips` changes with the host's address, because --node-ip does not fix it. */
    bool ip_follows_host[2];
    int64_t memory_bytes, swap_bytes;
    int64_t huge_pages_bytes; /* the part of memory_bytes that is set aside as huge pages */
    int64_t n_cpus;
    int64_t boot_time_us;
    struct val *capacity, *allocatable; /* resource lists, with hugepages-* for each page size */
    struct val *info;                   /* status.nodeInfo */
    const char *cgroup_mount;
    bool cgroup_v2;
    bool swap_accounting; /* the memory controller can limit swap; set by cgroups_start */

    /* The Node as the API server has it, or as it would be registered. Never NULL.
     * It is valid until the task suspends. */
    const struct val *node;
    bool node_is_known; /* `node` came from the API server */

    /* From the runtime's Version and Status. */
    char runtime_name[32];             /* "containerd"; set before any pod is looked at */
    const struct cri_runtime *runtime; /* NULL at first; valid until the task suspends */
    char network_error[ERR_TEXT_MAX];  /* "" when pods can get a network */

    bool pressure[N_PRESSURES]; /* set by eviction */
    bool shutting_down;         /* logind has announced a shutdown of the host */
    /* The "capacity" and "allocatable" of device plugins. May be NULL; valid until the task suspends. */
    const struct val *devices;
};

/* Fill the fields that describe the machine, from `ips` to `cgroup_v2`. Returns NULL, or why this
 * machine cannot be a node. */
MUST_CHECK const char *node_facts_read(struct arena *a, const struct node_config *settings,
                                       struct node_facts *facts);
/* Look at the host's addresses again, or at those that a cloud's controller has given the Node.
 * Returns whether `ips` has changed. */
bool node_facts_follow_address(struct arena *a, const struct node_config *settings,
                               struct node_facts *facts);
/* Whether a process with this text in /proc/self/uid_map runs in a user namespace. */
bool node_ids_are_mapped(const char *uid_map);
/* `capacity` less kubeReserved and systemReserved. */
struct quantity node_unreserved(const struct val *config, const char *resource,
                                struct quantity capacity);

#endif
