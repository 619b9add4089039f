/* follow.h - which server a node calls, and which record it runs by.
 *
 * What        A node polls its current server. If that does not satisfy it, it asks the others:
 *
 *               for each of follow_search_order: probe, and stop when follow_is_satisfied
 *               then do the actions of follow_plan, and stop at the first that fails
 * Callers     cluster/record/act/node_client.c; the simulator.
 * Thread      the arena's owner.
 * Invariants  A process calls in one history, that of `running`. The node of a server has the
 *             history of that server. Only a worker follows a restore by itself.
 */
#ifndef CLUSTER_RECORD_FOLLOW_H
#define CLUSTER_RECORD_FOLLOW_H

#include "cluster/status/report.h"

#define FOLLOW_ACTIONS_MAX 4u

enum follow_role {
    FOLLOW_AS_WORKER, /* it keeps the host's copy of the record */
    FOLLOW_AS_SERVER, /* its host's server keeps that copy */
    FOLLOW_AS_PLAIN,  /* without `up`: it believes the server of `own_url` */
};

/* Each record may be NULL. */
struct follow_view {
    enum follow_role role;
    const char *name;    /* of the node */
    const char *cluster; /* the id; NULL while the directory shows none */
    const char *own_url; /* of this host's server; NULL on a worker */
    const char *current; /* the URL that the clients use, or used before the start; or NULL */
    const struct cluster_record *host_copy; /* cluster.json, as it is now */
    const struct cluster_record *node_copy; /* a server's copy is stale while that server is down */
    const struct cluster_record *running;   /* that the process has started with */
};

enum follow_action_kind {
    FOLLOW_SAVE_HOST_COPY, /* `record` */
    FOLLOW_SAVE_NODE_COPY, /* `record` */
    FOLLOW_USE_SERVERS,    /* `urls`; the clients move to `url` unless that is NULL */
    FOLLOW_RESTART,        /* the node's process, for `reason` */
};

struct follow_action {
    enum follow_action_kind kind;
    const struct cluster_record *record;
    const char *const *urls;
    const char *url, *reason;
};

struct follow_plan {
    struct follow_action actions[FOLLOW_ACTIONS_MAX];
    size_t n;
};

/* The newest record that the node has; a starting process runs by it. It needs no `running`. */
const struct cluster_record *follow_record(const struct follow_view *view);
/* FOLLOW_USE_SERVERS for a starting process. Its `url` is NULL if no server is known. */
struct follow_action follow_first_servers(struct arena *a, const struct follow_view *view);
/* The current server, the other servers, and then the cluster's names. It ends with NULL. */
const char *const *follow_search_order(struct arena *a, const struct follow_view *view);
/* Whether that server has a leader, and is of the node's history. */
bool follow_is_satisfied(const struct follow_view *view, const struct server_probe *probe);
struct follow_plan follow_plan(struct arena *a, const struct follow_view *view,
                               const struct server_probe *probes, size_t n);

#endif
