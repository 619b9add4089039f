/* set_aside.h - copies the operator's certificates and keys before they are replaced or removed.
 *
 * What        Each copy is a folder that is named by its content, so a repeated attempt makes no
 *             further one. A server without root can write only SET_ASIDE_OF_SERVER. `reset`
 *             removes that folder, because it may also hold credentials of the cluster.
 * Callers     this folder, and cluster/host/act/execute.c.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_KEYS_ACT_SET_ASIDE_H
#define CLUSTER_KEYS_ACT_SET_ASIDE_H

#include "cluster/host/act/host.h"

#define SET_ASIDE "set-aside" /* `reset` keeps it */
#define SET_ASIDE_OF_SERVER "pki/set-aside"

/* Whether the certificate has a mark of those that Pintle issues: their start of validity, or the
 * name of their CA. That can be told even when the CA is gone, but it proves nothing. */
bool set_aside_looks_own(struct arena *a, struct slice pem);
/* Copy the files `names` into a folder below `parent`. All are relative to the data directory. */
MUST_CHECK const char *set_aside(struct arena *a, const struct host *host, const char *parent,
                                 const char *const *names);
/* Copy each certificate in node/ that the cluster has not signed to SET_ASIDE, with its key. */
MUST_CHECK const char *set_aside_of_node(struct arena *a, const struct host *host);
/* The same for node/, pki/ and SET_ASIDE_OF_SERVER. Files that cannot be read are passed over,
 * because a reset has to work on a damaged directory. */
MUST_CHECK const char *set_aside_for_reset(struct arena *a, const struct host *host);

#endif
