/* first_up.h - whether `up` founds a cluster, adopts one, joins one, or only starts the host.
 *
 * What        The flags are saved before host.json, so that no crash leaves a host that would start
 *             without them. Whether they are good is not decided here.
 * Callers     the command `up`.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_UP_FIRST_UP_H
#define CLUSTER_UP_FIRST_UP_H

#include "cluster/host/action.h"

enum up_course {
    UP_START, /* the host has joined before; the plan is empty */
    UP_FOUND,
    UP_ADOPT, /* the data of `server` */
    UP_JOIN,  /* the plan is empty: call ROUTE_JOIN, and go on with first_up_joined */
};

struct up_request {
    const char *name;       /* for a host that has none yet */
    const char *token_role; /* NULL: there is no token */
    bool trusts_token;      /* the token's CA is among those of this host */
    bool names_members;     /* --initial-cluster is given */
};

/* It does not depend on the name, so the command can choose one by it. */
enum up_course first_up_course(const struct host_state *state, const struct up_request *request);
/* The supervisor is stopped while a plan that is not empty is done. */
struct host_plan first_up_plan(struct arena *a, const struct host_state *state,
                               const struct up_request *request);
/* A server has let this host in, and has answered with `record`. */
struct host_plan first_up_joined(struct arena *a, const struct host_state *state,
                                 const struct up_request *request,
                                 const struct cluster_record *record);

#endif
