/* server_user.h - whether the server of `up` gives up root, and the step itself.
 *
 * What        The server starts as root, and enters its sandbox before it opens a file of its own.
 *             It stays root for a need (cluster/host/privileges.h) that its user cannot meet.
 *             node/server-user says "user NAME", or "root" and the reason.
 * Callers     the commands `server`, `up` and `restore`, and this folder.
 * Thread      the arena's owner.
 * Invariants  On a host without a node, no setting that an unprivileged server can write counts as
 *             a reason to stay root. On other hosts the cluster can run a privileged pod anyway.
 */
#ifndef CLUSTER_SYSTEM_SERVER_USER_H
#define CLUSTER_SYSTEM_SERVER_USER_H

#include "cluster/host/act/host.h"
#include "cluster/settings/fileset.h"

/* In a child of the supervisor, before a second thread runs. `flags` are the given ones, as a map.
 * After a fault the process has to end. */
MUST_CHECK const char *server_user_enter(struct arena *a, const struct host *host,
                                         const struct val *flags);
/* Why the last server has stayed root; "" if it has not. */
const char *server_user_reason(struct arena *a, const struct host *host);
/* After the server has stopped: remove the folders that were made only in case it needs them. */
void server_user_tidy(struct arena *a, const struct host *host);

/* --- for root's commands --- */

/* If the server needs root for these settings of the operator's, make it start again as root. */
MUST_CHECK const char *server_user_permit(struct arena *a, const struct host *host,
                                          const struct val *flags);
/* Let the next server stay root for whatever its files ask, as after a restore. */
MUST_CHECK const char *server_user_forget(struct arena *a, const struct host *host);
/* NULL, or why root must not read this file, whose path the server has noted. */
MUST_CHECK const char *server_user_check_read(struct arena *a, const struct host *host,
                                              const char *path);

/* --- for the running server --- */

/* Whether it has given up root, and `up` has since asked for root. */
bool server_user_is_outdated(struct arena *a, const struct host *host);
/* Whether it has to start again to get back a folder that root has removed or replaced. */
bool server_user_has_lost_folder(struct arena *a, const struct host *host);
/* Whether it has to start again, as root, to run by this set. */
bool server_user_needs_restart(struct arena *a, const struct host *host, const struct fileset *set);
/* settings_check, with the privileges that the server would have for this set. */
MUST_CHECK const char *server_user_check_settings(struct arena *a, const struct host *host,
                                                  struct task *task, const struct fileset *set);

#endif
