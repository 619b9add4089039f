/* model.h - the pure core of NetworkPolicy: watched objects in, claims in the ruleset out.
 *
 * What        A change of a policy or of a pod of this node plans the chains again. A change of any
 *             pod or namespace touches only that pod's elements in the sets of peers.
 * Callers     netpol.c.
 * Thread      its owner's. It makes no system call.
 * Invariants  Only a policy that selects a pod of this node has chains and sets.
 *             No text of an object enters a rule unchecked.
 */
#ifndef NODE_NETPOL_MODEL_H
#define NODE_NETPOL_MODEL_H

#include "controllers/frame/cache_table.h"
#include "node/netpol/settings.h"
#include "node/proxy/ruleset.h"

#define NETPOL_TABLE "pintle-policy"
/* One update handles at most this many pods, and this many matches of a pod against a set. The rest
 * waits for the next update. */
#define NETPOL_PODS_PER_UPDATE 1000u
#define NETPOL_MATCHES_PER_UPDATE 20000u
/* The most sets of pods for the policies of one namespace. A rule that needs a further one allows
 * nothing. */
#define NETPOL_GROUPS_MAX 256u

/* The watched resources. NETPOL_PODS has only the pods of other nodes that are outside the host's
 * network and have not ended. */
enum netpol_table { NETPOL_POLICIES, NETPOL_NAMESPACES, NETPOL_PODS, NETPOL_TABLES };

struct netpol_model {
    const struct netpol_settings *settings;
    size_t n_families; /* how many of svc_families, from the first, are filtered */
    struct kube_cache cache;
    struct cache_table *tables[NETPOL_TABLES]; /* for informers to fill */
    struct ruleset *rules;                     /* owned */
    /* `error` is an owned message that says which policies the rules could not express in full. It
     * is NULL if there are none. */
    char *error;
    /* Private. */
    struct kube_cache local; /* this node's pods, each stored with its UID as its name */
    struct dict groups;      /* owned: struct netpol_group by its key */
    uint64_t n_groups_made;
    unsigned n_groups_changed; /* how many sets the latest plan has added or dropped */
    struct dict marked;        /* owned keys of the pods whose elements are out of date */
    /* `departed` owns the addresses that pods of other nodes have given up, until
     * netpol_model_take_departed returns them. */
    struct dict departed;
    bool plan_marked;
    char *pod_selector;
};

/* `settings` is borrowed until netpol_model_deinit. */
void netpol_model_init(struct netpol_model *m, const struct netpol_settings *settings,
                       size_t n_families);
void netpol_model_deinit(struct netpol_model *m);

/* Replace the pods of this node. What the rules need of them is copied. */
void netpol_model_set_local(struct netpol_model *m, struct objects pods);
/* Do a bounded part of the work that brings the ruleset up to date. Returns true when all is done;
 * only then may a script be made from the ruleset. */
bool netpol_model_update(struct netpol_model *m);
/* Tell the model that an earlier process had this address in its rules. The address counts as given
 * up unless some pod turns out to have it. */
void netpol_model_recall(struct netpol_model *m, struct slice address);
/* Remove and return the addresses that pods of other nodes have given up, so that the caller can
 * end their flows. It takes only those that were given up by the time the pods' table had counted
 * `n_changes` changes. */
struct val *netpol_model_take_departed(struct netpol_model *m, struct arena *a, uint64_t n_changes);
/* Whether the planned rules depend on namespaces or on the pods of other nodes. */
bool netpol_model_needs_peers(const struct netpol_model *m);
bool netpol_model_has_policies(const struct netpol_model *m);
/* Whether any policy selects the pod. */
bool netpol_model_selects(const struct netpol_model *m, const struct val *pod);

#endif
