/* apply.h - applies all manifests to this host's server.
 *
 * What        It never deletes an object. One that is refused for a reason that may pass, such as a
 *             definition that is not served yet, is sent again in further rounds.
 * Callers     the command `up`.
 * Thread      the loop's, in a task.
 */
#ifndef CLUSTER_MANIFESTS_APPLY_H
#define CLUSTER_MANIFESTS_APPLY_H

#include "cluster/host/act/host.h"
#include "cluster/manifests/objects.h"

/* Returns how many objects were applied. Each of the others gets a line in m->errors, or in
 * m->warnings if it is an export that conflicts with the cluster. The server's warnings about the
 * applied objects go there too. */
size_t manifests_apply(struct manifests *m, const struct host *host, struct task *task);

#endif
