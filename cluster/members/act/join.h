/* join.h - the calls by which a host joins a cluster with a token, and leaves it.
 *
 * What        The token is sent only to a server whose CA has the fingerprint in the token, and it
 *             is not saved. A join call writes only the host's key, and the URL that has worked.
 * Callers     the commands `up`, `remove` and `reset`.
 * Thread      the main task.
 */
#ifndef CLUSTER_MEMBERS_ACT_JOIN_H
#define CLUSTER_MEMBERS_ACT_JOIN_H

#include "cluster/host/act/host.h"
#include "cluster/members/copy.h"
#include "cluster/members/token.h"

struct join_call {
    const struct join_token *token;
    const char *name;
    const char *address; /* of this host */
    bool may_move;       /* no flag sets the address, so the call may choose another */

    /* Results. */
    /* `address` was changed to the one that leads to the server, which is not the default
     * route's */
    bool moved;
    struct val *request, *answer;
    struct cluster_record *record;
};

MUST_CHECK const char *join_ask(struct arena *a, const struct host *host, struct join_call *call);
/* Whether the token is one of this host's cluster: its CA is one that the host trusts, or one that
 * a rotation has replaced. */
bool join_trusts(struct arena *a, const struct host *host, const struct join_token *token,
                 const char **error);

/* --- for a data directory that has come from another machine; see cluster/members/copy.h --- */

/* Whether the machine, or its host name, differs from the one that has joined as `name`. */
bool copy_has_moved(struct arena *a, const struct host *host, const char *name, const char **error);
/* Carry out COPY_SAME_HOST. */
MUST_CHECK const char *copy_accept(struct arena *a, const struct host *host);
/* Carry out COPY_JOIN_ANEW. Afterwards the directory has only the new key, under which the cluster
 * has registered the call's name. If the cluster refuses, the host is left as it was. */
MUST_CHECK const char *copy_join_anew(struct arena *a, const struct host *host,
                                      const struct host_state *state, struct join_call call);

/* Have the cluster remove the host `name` (remove.c). Returns NULL once it is gone. An error says
 * either that nothing has changed, or that the outcome is unknown and the call can be repeated.
 * With `is_self`, the name is removed only if it still belongs to this host. */
MUST_CHECK const char *host_remove(struct arena *a, const struct host *host, const char *name,
                                   bool is_self);
/* Delete this host's backups of its cluster, which have the cluster's keys (drop_backups.c). They
 * stay unless a quorum has just confirmed that the host `has_left`, or the host was removed earlier
 * and the cluster still has a quorum. *has_dropped is set if there were some, and all are gone. */
MUST_CHECK const char *host_drop_backups(struct arena *a, const struct host *host, bool has_left,
                                         bool *has_dropped);

#endif
