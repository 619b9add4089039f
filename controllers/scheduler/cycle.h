/* cycle.h - one attempt to find a node for one pod.
 *
 * What        Filters and scores. Pods that look the same to them share a *plan*, which remembers
 *             results for each node and counts related pods for each zone or host. Placing a pod
 *             updates only the plans that it concerns, so a cycle mostly reads arrays.
 * Callers     controllers/scheduler.
 * Thread      the manager's.
 * Invariants  Plans exist only as long as the layout.
 *             A cycle pauses when its slice is over, and no other one runs until it has ended.
 *             The node that it chooses, and its victims, are checked in its last slice.
 */
#ifndef CONTROLLERS_SCHEDULER_CYCLE_H
#define CONTROLLERS_SCHEDULER_CYCLE_H

#include "controllers/frame/anchor.h"
#include "controllers/scheduler/state.h"

enum verdict {
    FITS,
    CROWDED, /* removing other pods may help */
    UNSUITED,
};

struct plan_row {
    uint64_t version; /* layout.versions of the node when the cached results were computed */
    int32_t taints, preference;
    /* `filtered` means that `verdict` is valid, and `scored` that `fit` and `balance` are. */
    bool filtered, scored;
    bool rated;      /* the scores that do not depend on pods are set */
    uint8_t verdict; /* the result of the filters up to PLUGIN_FIT */
    uint8_t fit, balance;
};

/* The cached results for each node. They do not depend on a pod's labels or images, so plans for
 * templates with equal requests share one table. */
struct row_table {
    size_t n_plans, bytes;
    /* The prefix that the signatures of its plans share. Its bytes are stored behind the rows. */
    struct slice key;
    struct plan_row rows[];
};

/* A selector for other pods, reduced to what an index needs. */
struct query {
    struct query *next;
    const struct anchor *anchors;
    bool crosses_namespaces;
};

/* What a kubelet must declare before it can run a pod. */
enum node_feature { FEATURE_RESTART_ALL, FEATURE_HOST_NETWORK_WITH_USERS, N_FEATURES };

/* What the filters and scores read from a pod's containers and volumes. */
struct pod_needs {
    struct objects ports; /* ContainerPorts with a hostPort */
    const char **images;  /* image names with their tags; ends with NULL */
    size_t n_images;      /* the number of containers and image volumes, which scales the score */
    unsigned features;    /* a bit for each node_feature */
};

struct plan {
    struct arena *arena;
    const struct profile *profile;
    struct slice signature;
    TAILQ_ENTRY(plan) by_use;
    int64_t used_at_us;
    size_t bytes;   /* its memory, as counted in scheduler.plans_bytes */
    uint64_t visit; /* the last walk that met it; see scheduler.n_visits */
    /* Its keys in scheduler.plans_by_query and plans_by_trait. See relations.c. */
    struct dict query_topics, trait_topics;

    const struct val *pod;            /* a Pod with only the fields that its pods have in common */
    const struct val *siblings;       /* the selector of the pods' controller, or NULL */
    const struct val *service_labels; /* what the Services of its pods select, all in one map */
    const struct val *tolerations, *node_affinity;
    bool selects_nodes;
    struct pod_needs needs;
    const struct sched_image **images; /* those of `needs` that some node has; ends with NULL */
    struct row_table *table;
    struct plan_row *rows; /* the rows of `table`, indexed by a node's slot */
    /* The cached image score of each slot plus one, or 0 if it has not been computed. The array is
     * NULL when `images` is empty. */
    uint8_t *image_scores;
    const struct dict *named_nodes; /* the only nodes that its affinity allows; NULL: any node */
    struct spread *hard_spread, *soft_spread;
    struct affinity *affinity;
    /* The two spreads and `affinity` have so far counted the pods on the nodes whose slot is below
     * `n_counted`. */
    uint32_t n_counted;

    /* The last refusal holds for further pods until something changes. */
    char *refusal; /* owned */
    unsigned refused_by;
    uint64_t refused_at_change;
};

/* The working state of a scheduling attempt during one time slice. */
struct cycle {
    struct sync *sync;
    struct scheduler *sched;
    struct arena *arena;
    struct sched_pod *pod;
    const struct profile *profile;
    struct plan *plan;
    unsigned filters; /* the set of plugins that have something to check for this pod */
    struct pod_volumes *volumes;
    struct pod_devices *devices;
    struct dict *reasons; /* when set, refusals are counted here */
    struct attempt *attempt;
    unsigned n_steps; /* counts calls of cycle_pauses, which reads the clock only now and then */
    bool is_paused;
    bool is_interrupted; /* the slice ended within a filter, so its verdict says nothing */
    const char *error;   /* set when an error keeps the cycle from deciding */
};

/* The fitting nodes. A scorer fills `scores` and returns true, or has no opinion. */
struct sample {
    uint32_t *slots;
    int64_t *scores;
    size_t n;
};

enum attempt_phase { PHASE_BEGIN, PHASE_SEARCH, PHASE_EXPLAIN, PHASE_REMEDY };

/* What a cycle keeps from one slice to the next. Nothing here points into the cache. */
struct attempt {
    struct arena *arena;
    struct sched_pod *pod;
    struct plan *plan;
    enum attempt_phase phase;
    uint32_t n_done; /* nodes that this phase has looked at */
    bool was_paused;
    /* scheduler.n_changes when the search began. A node that has changed since may fit, whatever
     * `verdicts` says. */
    uint64_t looked_at_change;
    uint64_t spent_ns;
    /* Copies of sched_pod.resume_slot and has_drafted, which are cleared when the attempt
     * begins. */
    uint32_t resume_slot;
    bool follows_draft;
    struct sample sample;
    /* The node at which a time slice ended while nodes were being checked a second time, or NULL.
     * The next slice goes on there. */
    struct sched_node *rechecked;
    enum verdict *verdicts; /* by slot */
    struct dict reasons;
    struct preemption *preemption;
    struct device_progress *devices;
    const struct sched_node *sieved; /* the node whose devices were searched last */
};

typedef enum verdict filter_fn(struct cycle *c, const struct sched_node *node);
typedef bool scorer_fn(struct cycle *c, struct sample sample);

/* --- cycle.c --- */

/* Begin or continue the pod's cycle. If scheduler.attempt is still set afterwards, the cycle has
 * paused and has to be continued. */
void cycle_run(struct sync *s, struct sched_pod *pod);
/* Forget the attempt, finished or not. */
void cycle_end(struct scheduler *sched);
/* Call it before each node. It sets `is_paused` when the slice is over. */
bool cycle_pauses(struct cycle *c);
/* Run all filters, also against the pods that are nominated for the node. If that sets
 * `is_interrupted`, the node does not fit for now: pause, and ask again in the next slice. */
enum verdict cycle_filter(struct cycle *c, uint32_t slot);
/* Count `reason` for the message that explains why no node fits, and return `verdict`. */
enum verdict cycle_refuse(struct cycle *c, enum verdict verdict, const char *reason);
/* Build the message "0/3 nodes are available: ..." from the counted reasons. */
const char *cycle_summary(struct cycle *c, const struct dict *reasons);
/* Pretend that a pod comes (1) or goes (-1). The caller undoes it before the cycle ends. */
void cycle_suppose(struct cycle *c, struct sched_node *node, const struct sched_pod *pod, int sign);

/* --- rank.c, preempt.c --- */

struct sched_node *cycle_best_node(struct cycle *c, struct sample sample);
/* Nominate a node and choose victims. Returns NULL, or why it did not. `verdicts` is by slot.
 * It may pause. */
MUST_CHECK const char *cycle_preempt(struct cycle *c, const enum verdict *verdicts);

/* --- plan.c --- */

struct plan *plan_for(struct cycle *c);
/* Make a temporary plan that lasts only for this time slice. It caches no results for nodes, and
 * knows nothing of other pods. */
struct plan *plan_sketch(struct cycle *c);
void plan_count(struct sync *s, struct plan *plan, const struct sched_node *node,
                const struct sched_pod *pod, int sign);
void plans_drop(struct scheduler *sched);

/* Returns the plan's cached results for a node, after invalidating those that a change of the
 * node's pods has made stale. */
static inline struct plan_row *plan_row(const struct cycle *c, uint32_t slot)
{
    struct plan_row *row = &c->plan->rows[slot];
    if (row->version != c->sched->layout.versions[slot]) {
        row->version = c->sched->layout.versions[slot];
        row->filtered = row->scored = false;
    }
    return row;
}

/* --- relations.c --- */

/* Prepend the query for pods that match a LabelSelector and a map of labels. */
struct query *query_add(struct arena *a, struct query **queries, const struct val *selector,
                        const struct val *labels);
/* Add the cycle's new plan to the indexes, and count the placed pods that concern it. If there are
 * many, the counting is left to relations_complete. */
void relations_add_plan(struct cycle *c, struct plan *plan);
/* Count the placed pods that the cycle's plan has not counted yet, node by node. It may pause the
 * cycle. */
void relations_complete(struct cycle *c);
void relations_remove_plan(struct scheduler *sched, struct plan *plan);
/* Update the plans that a pod concerns, after it has come to its node (sign 1) or before it leaves
 * (-1). */
void relations_count_pod(struct sync *s, struct sched_pod *pod, int sign);
void relations_deinit(struct scheduler *sched);

/* --- node_rules.c --- */

filter_fn filter_cordon, filter_taints, filter_node_affinity, filter_ports, filter_features;
/* Whether the tolerations cover each NoSchedule and NoExecute taint. */
bool sched_tolerates(const struct val *tolerations, const struct val *taints);
/* The ports are borrowed from the pod. */
struct pod_needs sched_needs(struct arena *a, const struct val *pod);
/* NULL unless the pod's affinity limits it to certain names, which are borrowed from the pod. */
struct dict *sched_named_nodes(struct arena *a, const struct val *pod);
int64_t sched_image_score(struct cycle *c, uint32_t slot);
/* Set the row's `taints` and `preference`, the raw scores for the node's taints and for preferred
 * node affinity. */
void sched_rate_node(struct cycle *c, const struct sched_node *node, struct plan_row *row);

/* --- fit.c --- */

struct demand fit_demand(struct arena *a, const struct val *pod);
void demand_deinit(struct demand *demand);
bool demand_equal(const struct demand *x, const struct demand *y);
void fit_read_capacity(struct sched_node *node);
filter_fn filter_fit;
/* Set the row's scores `fit` and `balance` for the node. */
void fit_score(struct cycle *c, const struct sched_node *node, struct plan_row *row);

/* --- spread.c --- */

/* The LabelSelector of the pod's controller, if that spreads its pods by default. */
struct val *spread_owner_selector(struct cycle *c);
/* Merge the selectors of the Services that select the pod into one map, for plan.service_labels. */
struct val *spread_service_labels(struct cycle *c);
/* All that spread_create learns from the pod's labels: whether each constraint selects the pod,
 * and the values of its matchLabelKeys. */
struct val *spread_label_facts(struct cycle *c, const struct val *siblings);
/* NULL when the pod has no constraint with this `whenUnsatisfiable`. */
struct spread *spread_create(struct cycle *c, struct plan *plan, const char *when);
void spread_count(struct spread *spread, const struct sched_node *node, const struct sched_pod *pod,
                  int sign);
void spread_queries(struct arena *a, struct spread *spread, struct query **queries);
filter_fn filter_spread;
scorer_fn spread_score;

/* --- affinity.c --- */

struct affinity *affinity_create(struct sync *s, const struct plan *plan);
void affinity_count(struct sync *s, struct affinity *affinity, const struct sched_node *node,
                    const struct sched_pod *pod, int sign);
void affinity_queries(struct arena *a, const struct sched_pod *pod, struct query **queries);
/* Add the pod's terms to scheduler.mentions (1), or take them away (-1). */
void affinity_count_mentions(struct sync *s, const struct sched_pod *pod, int sign);
/* The pod's labels, reduced to what the terms of all known pods can tell apart. Pods that differ
 * only in an index thus share a plan. */
struct val *affinity_relevant_labels(struct cycle *c);
bool affinity_can_refuse(const struct affinity *affinity);
filter_fn filter_pod_affinity;
scorer_fn affinity_score;

#endif
