/* control.h - what the commands that run controllers share.
 *
 * What        The connection to the API server, leader election, and the port for health checks.
 * Callers     the commands `controller-manager`, `scheduler` and `server`, in the main task.
 * Thread      that of the controllers.
 */
#ifndef TOOLS_PINTLE_KUBE_CONTROL_H
#define TOOLS_PINTLE_KUBE_CONTROL_H

#include "controllers/client/election.h"
#include "tools/pintle-kube/listener.h"

#define CONTROLLER_MANAGER_NAME "kube-controller-manager"
#define SCHEDULER_NAME "kube-scheduler"
#define CONTROL_OPEN_PATHS "/healthz,/readyz,/livez"

extern const struct option_group election_options; /* --leader-elect and the like; request rates */
extern const struct option_group control_options;  /* --kubeconfig and the like */

/* Settings with only `instance` and the rate of requests set. */
struct controller_settings *control_settings(struct program *p);
/* Set that rate again, after a configuration file has given the flags other defaults. */
void control_read_rate(struct program *p, struct controller_settings *settings);
/* End the program if the flags of the election do not fit together. */
void control_check_election(struct program *p);
/* Run the controllers until *stop is set and `task`, which calls this, is woken. `election` names
 * the leases; flags set the rest. */
void control_lead(struct program *p, struct task *task, struct election_config election,
                  const struct runner_config *work, const bool *stop);
/* The whole of a command that works against a remote server. `name` is upstream's program's.
 * Of `work`, the client and the metrics are set here. `scheduler_file` may be NULL. */
void control_run(struct program *p, const char *name, struct runner_config work,
                 const struct val *scheduler_file);

#endif
