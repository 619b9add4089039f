/* internal.h - what the files of the core share.
 *
 * What        groups.c keeps the sets of pods, and plan.c writes the chains that look into them.
 * Callers     those files and model.c.
 * Thread      the model's.
 */
#ifndef NODE_NETPOL_INTERNAL_H
#define NODE_NETPOL_INTERNAL_H

#include "controllers/frame/meta.h"
#include "node/netpol/model.h"
#include "node/proxy/plan.h"

#define NETPOL_DNS_NAMESPACE "kube-system"

/* Which pods a set holds. A NULL field excludes none. */
struct netpol_query {
    const char *namespace;
    const struct val *namespace_selector, *pod_selector;
    bool local; /* only the pods of this node */
    /* If `port` names a container port, the set's elements are "address . port" instead of
     * addresses. */
    const char *port, *protocol;
};

/* The set of a query. All rules with an equal query share it. */
struct netpol_group {
    struct arena *arena; /* owned; the group lives in it */
    struct netpol_query query;
    const char *key, *name;
    bool used; /* the latest plan refers to this set */
};

/* The canonical text of an address, or NULL if it is not of that family. */
static inline const char *netpol_address(struct arena *a, const struct svc_family *family,
                                         const char *text)
{
    return svc_address(&(struct svc_plan){.arena = a, .family = family}, text);
}

static inline bool netpol_knows_labels(const struct val *pod)
{
    return meta_label(pod, NETPOL_UNKNOWN_LABELS) == NULL;
}

/* --- blocks.c --- */

/* An anonymous set with the addresses of a list of ipBlocks; NULL if it would be empty. A block that
 * cannot be read adds nothing. */
const char *netpol_blocks_set(struct arena *a, const struct svc_family *family,
                              const struct val *blocks);

/* --- groups.c --- */

/* "tcp", "udp" or "sctp" for the port of a policy or of a container; NULL for any other. */
const char *netpol_protocol(const struct val *port);
bool netpol_query_matches(const struct netpol_model *m, const struct netpol_query *query,
                          const char *namespace, const struct val *labels);
/* Returns the name of the nftables set for the query, and marks it as used so that the next sweep
 * keeps it. The query is copied. `shares` is a dict in `a` that counts each namespace's sets during
 * one plan. Returns NULL if `namespace` has NETPOL_GROUPS_MAX of them already. */
const char *netpol_group_use(struct netpol_model *m, struct arena *a, struct dict *shares,
                             const char *namespace, const struct netpol_query *query);
/* Drop the groups that were not used since the last sweep. */
void netpol_groups_sweep(struct netpol_model *m, struct arena *a);
void netpol_pod_mark(struct netpol_model *m, const struct val *pod, bool local);
/* Mark the pods that match the query, on this node and on others, so that their elements in the
 * sets are updated. */
void netpol_pods_mark(struct netpol_model *m, struct arena *a, const struct netpol_query *query);
/* Update one pod's elements in all sets. `key` is its key in netpol_model.marked. */
void netpol_pod_update(struct netpol_model *m, struct arena *a, const char *key);

/* --- plan.c --- */

/* The policies that select a pod, by name. */
struct objects netpol_policies_of(const struct netpol_model *m, struct arena *a,
                                  const struct val *pod);
/* Put all chains, and the maps that lead to them, into the model's ruleset. */
void netpol_plan(struct netpol_model *m, struct arena *a);

#endif
