/* commands.h - the commands that take a host through its life in a cluster.
 *
 * What        up (with join.c and supervise.c), invite, status, backup, restore, remove and reset.
 *             service.c starts and stops a running `up`. See docs/kubernetes/clusters.md.
 * Callers     main.c.
 * Thread      main, in the main task. These functions end the program with a message at a fault.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_COMMANDS_H
#define TOOLS_PINTLE_KUBE_CLUSTER_COMMANDS_H

#include <sys/types.h>

#include "controllers/hosts/token.h"
#include "tools/pintle-kube/cluster/home.h"

extern const struct kube_command up_command, invite_command, status_command, backup_command,
    restore_command, remove_command, reset_command;

/* --- up.c --- */

/* Flags that change the record. They are saved only until the server has taken them. */
extern const char *const up_cluster_flags[];
/* The name for a host that has none yet: --name, or else the kubelet's choice. */
const char *up_choose_name(struct program *p, const struct val *saved_flags, bool takes_name_flag);

/* --- join.c --- */

/* Read --join, and check that this host can use it. */
const struct join_token *join_take_token(struct program *p);
/* Enrol this host. It may give --advertise-address. */
void join_cluster(struct program *p, const struct join_token *token);
/* Make `record` the copy on a stopped server. A store from before a restore is set aside. */
void join_follow_record(struct arena *a, struct program *p, const struct val *record);

/* --- supervise.c --- */

/* Run server and node until the program stops. false: the server has failed at its first start. */
bool supervise_host(struct program *p);
/* Start the command `node` for this host as a child, with `flag` after the saved ones. */
pid_t supervise_spawn_node(struct arena *a, struct program *p, const struct val *saved_flags,
                           const char *flag);

/* --- service.c --- */

/* Whether systemd runs `up` for this data directory. */
bool service_is_installed(struct program *p);
/* Refuse to start a server beside the unit `pintle`, when that has the store's ports. */
void service_check_store_unit(struct program *p);
/* Enable and start it. Returns NULL when the host is ready, or the fault. */
MUST_CHECK const char *service_start(struct program *p);
/* Stop a running `up`, as a service or not. */
void service_stop(struct program *p, bool disables);
/* Be the one `up` of this data directory, until the descriptor is closed. */
int service_lock(struct program *p);

#endif
