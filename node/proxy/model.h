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

#define SVC_TRIGGERS_MAX 1024u /* between two updates; over: not measured */

enum svc_table { SVC_SERVICES, SVC_SLICES, SVC_NODES, SVC_RANGES, SVC_TABLES };

/* A Service with a health check or a conflict, one that lacks the local endpoints that it asks for,
 * or one whose rules depend on the other Nodes. */
struct svc_status {
    uint16_t health_port; /* 0: none */
    struct svc_tally tallies[SVC_FAMILIES];
    const char *conflict; /* behind the key; "": none */
    char key[];           /* "namespace/name" */
};

struct svc_model {
    const struct svc_settings *settings;
    size_t n_families; /* the first so many of svc_families are served */
    struct kube_cache cache;
    struct cache_table *tables[SVC_TABLES]; /* for informers to fill */
    struct ruleset *rules;                  /* owned */
    struct dict statuses;                   /* struct svc_status by its key */
    struct val *node_facts;                 /* owned: what the rules use of the Node */
    uint64_t node_version;                  /* grows when the facts change */
    /* When the changes of slices were caused, by their annotation. The shell empties it. */
    int64_t triggers_us[SVC_TRIGGERS_MAX];
    size_t n_triggers;
    struct dict conflicts; /* owned keys of Services with a new conflict; the shell empties it */
    char *overlap;         /* owned: see svc_plan_node; NULL before the first update */
    bool overlap_is_new;   /* the shell clears it */
    /* Few clusters have a Service that could name another node's port. Only once there is one does
     * the shell have to fill this table. */
    struct cache_table *all_nodes;
    bool needs_nodes;
    /* Private. */
    struct kube_cache nodes_cache;
    struct dict other_nodes;   /* in `nodes_arena`; the values are copies */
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
/* For the questions of plan.h about the node. */
struct svc_plan svc_model_plan(const struct svc_model *m, struct arena *a, size_t family);

#endif
