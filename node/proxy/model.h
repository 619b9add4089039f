/* model.h - the proxy's pure core: watched objects in, claims in the ruleset out.
 *
 * What        A change in the cache marks its Service. An update plans only the marked Services,
 *             or all of them when the node's zone, addresses, pod ranges or reserved ports have changed.
 * Callers     proxy.c fills the cache and updates; the other files of the shell read.
 * Thread      its owner's. It makes no system call.
 */
#ifndef NODE_PROXY_MODEL_H
#define NODE_PROXY_MODEL_H

#include "controllers/frame/cache_table.h"
#include "controllers/frame/object_index.h"
#include "node/proxy/plan.h"

/* The most changes between two updates whose latency is measured. Further ones are not measured. */
#define SVC_TRIGGERS_MAX 1024u

enum svc_table { SVC_SERVICES, SVC_SLICES, SVC_NODES, SVC_RANGES, SVC_TABLES };

/* A Service with a health check or a conflict, one that lacks the local endpoints that it asks for,
 * or one whose rules depend on the other Nodes. */
struct svc_status {
    uint16_t health_port; /* 0: none */
    struct svc_tally tallies[SVC_FAMILIES];
    const char *conflict; /* says which of its ports a host reserves, or ""; stored after `key` */
    char key[];           /* "namespace/name" */
};

struct svc_model {
    const struct svc_settings *settings;
    size_t n_families; /* how many of svc_families, from the first, are served */
    struct kube_cache cache;
    struct cache_table *tables[SVC_TABLES]; /* for informers to fill */
    struct ruleset *rules;                  /* owned */
    struct dict statuses;                   /* struct svc_status by its key */
    struct val *node_facts; /* owned: the fields of this host's Node that the rules use */
    uint64_t node_version;  /* grows when the facts change */
    /* For the latency metric: the last-change-trigger-time annotation of each changed
     * EndpointSlice. The shell empties the array. */
    int64_t triggers_us[SVC_TRIGGERS_MAX];
    size_t n_triggers;
    struct dict conflicts; /* owned keys of Services with a new conflict; the shell empties it */
    /* An owned text that says which Service range overlaps a network that the node needs, or "". It
     * is NULL before the first update. */
    char *overlap;
    bool overlap_is_new; /* set for a new overlap; the shell clears it when it has logged that */
    /* The table of all Nodes. The shell has to fill it only once `needs_nodes` is set, because few
     * clusters have a Service whose address could be another node's. */
    struct cache_table *all_nodes;
    bool needs_nodes;
    /* Private. */
    struct kube_cache nodes_cache;
    struct dict other_nodes;   /* copies of the other Nodes by address, in `nodes_arena` */
    struct arena *nodes_arena; /* owned */
    bool nodes_marked;
    uint64_t reserved_version;
    struct object_index slices; /* by the key of their Service */
    struct dict marked;         /* owned keys of Services */
    bool node_marked;
    char *node_selector;
};

/* `settings` is borrowed until svc_model_deinit. */
void svc_model_init(struct svc_model *m, const struct svc_settings *settings, size_t n_families);
void svc_model_deinit(struct svc_model *m);
/* Whether enough is known to program rules. */
bool svc_model_is_loaded(const struct svc_model *m);
/* After an update: whether the ruleset may be wrong until `all_nodes` is listed. */
bool svc_model_awaits_nodes(const struct svc_model *m);
/* Bring the ruleset and the statuses up to date. Returns the number of Services planned. */
size_t svc_model_update(struct svc_model *m);
/* This node's object, or NULL. */
const struct val *svc_model_node(const struct svc_model *m);
/* Returns a plan for one IP family, with which the functions of plan.h can be asked about this
 * node. */
struct svc_plan svc_model_plan(const struct svc_model *m, struct arena *a, size_t family);

#endif
