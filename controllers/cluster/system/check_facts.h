/* check_facts.h - read the machine for controllers/cluster/checks/checks.h.
 *
 * What        Only check_facts_load_modules changes anything.
 * Callers     the command `node`, also with --check-host; `up` for the server's ports.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_CLUSTER_SYSTEM_CHECK_FACTS_H
#define CONTROLLERS_CLUSTER_SYSTEM_CHECK_FACTS_H

#include "api/task/task.h"
#include "controllers/cluster/checks/checks.h"
#include "controllers/kubelet/host/config.h"

/* What the node's flags ask of the machine. */
struct check_needs {
    const struct node_config *settings; /* its root_dir need not exist yet */
    const char *cni_dir;                /* NULL: an add-on connects the pods */
    const char *const *skipped;         /* names of checks; may be NULL */
};

/* All but the ports. `stopping` ends the calls of the runtime. */
struct machine_facts check_facts_read(struct arena *a, struct task *task,
                                      const struct check_needs *needs, const bool *stopping);
/* `root` is "", or a folder that stands for / in a test. */
struct cgroup_facts check_facts_cgroups(struct arena *a, const char *root);

/* Add `port` if a program listens on it at `address`. Port 0 is never taken. */
void check_facts_add_port(struct machine_facts *facts, const char *address, struct port_facts port);
void check_facts_add_node_ports(struct machine_facts *facts, const struct check_needs *needs);

/* Load those that pods need, and that are installed. A failure shows in the proof. */
void check_facts_load_modules(struct arena *a, struct task *task, const struct check_needs *needs);

#endif
