/* close_directory.h - keeps other users from writing in a host's data directory.
 *
 * What        A user who can write in the data directory can replace the flags and keys that root
 *             reads. `up` creates that directory with the mode 700, but an existing one, such as a
 *             mount point, may have any mode.
 * Callers     the command `up`.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_UP_ACT_CLOSE_DIRECTORY_H
#define CLUSTER_UP_ACT_CLOSE_DIRECTORY_H

#include "cluster/host/act/host.h"

/* If its group or others can write in the data directory, take all their permissions. It is an
 * error if another user has already put one of the host's files there. At a boot, which
 * `is_unattended`, errors are only logged, because they would keep the host down. */
MUST_CHECK const char *up_close_directory(struct arena *a, const struct host *host,
                                          bool is_unattended);

#endif
