/* copy_host.h - the ways on for a data directory that has come from another machine.
 *
 * What        The I/O for controllers/cluster/members/copy.h.
 * Callers     the command `up`, before it plans.
 * Thread      the main task.
 */
#ifndef CONTROLLERS_CLUSTER_MEMBERS_ACT_COPY_HOST_H
#define CONTROLLERS_CLUSTER_MEMBERS_ACT_COPY_HOST_H

#include "controllers/cluster/members/act/join.h"
#include "controllers/cluster/members/copy.h"

/* Whether the machine, or its host name, differs from the one that has joined as `name`. */
bool copy_has_moved(struct arena *a, const struct host *host, const char *name);
/* COPY_SAME_HOST. */
MUST_CHECK const char *copy_accept(struct arena *a, const struct host *host);
/* COPY_JOIN_ANEW. It leaves a directory with only the new key, which holds the call's name. If the
 * cluster refuses, the host is as it was. */
MUST_CHECK const char *copy_join_anew(struct arena *a, const struct host *host,
                                      const struct host_state *state, struct join_call call);

#endif
