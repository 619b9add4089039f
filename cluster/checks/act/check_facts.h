/* check_facts.h - inspects the machine, for the host checks, the choice of address ranges, and
 * `status`.
 *
 * What        Only check_facts_load_modules changes anything.
 * Callers     the commands `node`, `up` and `status`, and the report of a server.
 * Thread      the loop's, in a task.
 */
#ifndef CLUSTER_CHECKS_ACT_CHECK_FACTS_H
#define CLUSTER_CHECKS_ACT_CHECK_FACTS_H

#include "api/kube/object/val.h"
#include "api/task/task.h"
#include "cluster/checks/checks.h"
#include "cluster/host/act/host.h"
#include "cluster/record/ranges.h"
#include "cluster/status/report.h"
#include "node/kubelet/host/config.h"

/* What the node's flags ask of the machine. */
struct check_needs {
    const struct node_config *settings; /* its root_dir need not exist yet */
    const char *cni_dir;                /* NULL: an add-on connects the pods */
    const char *const *skipped;         /* names of checks; may be NULL */
};

/* Gathers all facts except the taken ports. Setting *stopping cancels the calls to the runtime. */
struct machine_facts check_facts_read(struct arena *a, struct task *task,
                                      const struct check_needs *needs, const bool *stopping);
/* `root` is "", or a folder that stands for / in a test. */
struct cgroup_facts check_facts_cgroups(struct arena *a, const char *root);

/* Adds `port` to the taken ports if a program already listens on it at `address`. Port 0 is
 * skipped. */
void check_facts_add_port(struct machine_facts *facts, const char *address, struct port_facts port);
void check_facts_add_node_ports(struct machine_facts *facts, const struct check_needs *needs);

/* Loads the kernel modules that pods need, as far as they are installed. A failure is not reported
 * here, but shows in the smoke test. */
void check_facts_load_modules(struct arena *a, struct task *task, const struct check_needs *needs);

/* networks.c. The host's subnets, routes and name servers. */
struct network_use *networks_of_host(struct arena *a);
/* The addresses of the record's servers and of a NodeList. Either may be NULL. */
struct network_use *networks_of_cluster(struct arena *a, const struct cluster_record *record,
                                        const struct val *nodes);

/* self_check.c. Free space, volumes that are not mounted, and the errors that ended the host's
 * processes. What cannot be read stays empty. */
struct host_health host_self_check(struct arena *a, const struct host *host);

#endif
