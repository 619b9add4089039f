/* state.h - what the scheduler knows about nodes and pods.
 *
 *   ACTIVE ──a node fits──► ASSUMED ──► PREPARING ──► BINDING ──watch──► BOUND
 *    ▲   └──none fits──► REFUSED ◄──error──┴─────────────┘
 *    │                      ▼
 *   BACKOFF ◄──a helpful change, or time── WAITING ◄── REPORTING
 *
 * What        The node table, the pods with their queues, and decisions that are being written.
 * Callers     controllers/scheduler.
 * Thread      the manager's.
 * Invariants  A pod counts on its node from ASSUMED on, so the next cycle need not wait for the
 *             binding. Each `object` is the cache's current tree.
 *             While a cycle is paused, the layout and the plans stay, whatever happens to nodes.
 */
#ifndef CONTROLLERS_SCHEDULER_STATE_H
#define CONTROLLERS_SCHEDULER_STATE_H

#include <sys/param.h>
#include <sys/queue.h>

#include "api/kube/object/pod.h"
#include "api/kube/object/selector.h"
#include "base/dict.h"
#include "base/heap.h"
#include "controllers/frame/selection.h"
#include "controllers/scheduler/config.h"
#include "controllers/scheduler/supply.h"

/* The work queue's key that runs the scheduling cycles. All other keys are UIDs of pods. */
#define CYCLES_KEY "cycles"
#define REQUIRED_TERMS "requiredDuringSchedulingIgnoredDuringExecution"
#define PREFERRED_TERMS "preferredDuringSchedulingIgnoredDuringExecution"

/* The filters that may pass once another pod has left. */
#define PLUGINS_OF_NEIGHBORS                                                                       \
    (PLUGIN(FIT) | PLUGIN(PORTS) | PLUGIN(VOLUME_CONFLICTS) | PLUGIN(VOLUME_LIMITS) |              \
     PLUGIN(SPREAD) | PLUGIN(POD_AFFINITY))

/* The filters for which a change on one node can make another node fit. */
#define PLUGINS_ACROSS_NODES (PLUGIN(VOLUME_CONFLICTS) | PLUGIN(SPREAD) | PLUGIN(POD_AFFINITY))

/* While at most this many pods are pending, each change that may help them gets them a full attempt
 * and an exact message. */
#define PENDING_FEW 16u
/* A waiting pod is tried again after this long, even if nothing has changed. */
#define WAIT_MAX_US (300 * TIMESTAMP_SECOND)

/* A request for a resource that is not basic, such as a GPU. */
struct other_request {
    struct other_request *next; /* owned */
    int64_t amount;
    char name[];
};

struct demand {
    int64_t exact[N_BASIC];  /* CPU in thousandths */
    int64_t padded[N_BASIC]; /* for scores: a container without a request counts a little */
    /* `arriving` is `padded` without the pod-level spec.resources, because upstream scores a new
     * pod that way. */
    int64_t arriving[N_BASIC];
    struct other_request *others; /* owned */
};

struct sched_image {
    int64_t bytes, n_nodes;
    char name[];
};

/* A node. It has copies of the fields that a cycle reads from every node, because reading them from
 * the object is slow. */
struct sched_node {
    const struct val *object; /* NULL if pods name the node, but no such Node exists */
    uint32_t slot;            /* its index in the layout, if it is listed there */
    bool is_listed;
    bool is_cordoned;
    const struct val *taints;
    struct sched_image **images; /* the array is owned */
    size_t n_images;
    int64_t pods_max, capacity[N_BASIC];
    quantity_digits exact[N_BASIC], padded[N_BASIC]; /* the summed demands of `pods` */
    struct dict pods, nominated;                     /* struct sched_pod by UID */
    /* scheduler.n_changes at the node's last change that may help a waiting pod, or 0 if there was
     * none. */
    uint64_t helped_at_change;
    TAILQ_ENTRY(sched_node) by_help;
    char name[];
};

/* A patch that belongs to a decision. */
struct sched_write {
    struct sched_write *next;
    const struct kube_resource *resource;
    const char *subresource;
    struct val *object; /* a copy; see sched_assume */
    struct val *patch;  /* strategic */
};

/* The result of a cycle, in an arena of its own, until it is written. */
struct decision {
    struct arena *arena;
    struct sched_write *writes;
    struct val *new_claim; /* a claim to create; the pod then gets another cycle */
    /* `leaves_claim` is set if the pod's status names a claim for extended resources that it no
     * longer needs, because a device plugin serves them on the chosen node. */
    bool leaves_claim;
    struct dict volumes;          /* by claim name: the chosen volume's name, or "" for a new one */
    struct dict victims;          /* the UIDs of the pods to preempt */
    const char *reason, *message; /* why no node fits, for the condition PodScheduled */
};

enum pod_stage {
    STAGE_ACTIVE,
    STAGE_BACKOFF,
    STAGE_WAITING,
    STAGE_REFUSED,
    STAGE_REPORTING,
    STAGE_ASSUMED,
    STAGE_PREPARING,
    STAGE_BINDING,
    STAGE_BOUND,
};
#define N_QUEUES (STAGE_WAITING + 1)

struct sched_pod {
    const struct val *object, *labels;
    const struct val *attraction, *repulsion; /* podAffinity and podAntiAffinity */
    const char *namespace;
    bool deleting;
    int64_t priority;
    struct demand demand;
    struct sched_node *node, *nominated;

    enum pod_stage stage;
    const struct profile *profile;
    struct heap_node place;
    struct decision *decision; /* owned; may be NULL */
    unsigned refused_by;       /* the set of plugins that refused it in its last attempt */
    unsigned n_attempts;
    uint32_t resume_slot; /* not 0: the last search was cut short, and the next one starts here */
    /* Its last attempt created a ResourceClaim, and its nomination holds only for the next
     * attempt. */
    bool has_drafted;
    bool edited; /* the pod has changed since its last attempt */
    /* Its last attempt was refused by filters, without an error or an unfinished search, so only a
     * change in the cluster can help it. */
    bool only_waits;
    uint64_t tried_at_change; /* scheduler.n_changes at the last attempt */
    int64_t tried_at_us;
    uint64_t told_hash; /* the hash of the message of its last Event */
    int64_t told_at_us;
    int64_t reported_at_us; /* when its condition was last brought up to date */
    uint64_t earlier_gist;  /* sched_refusal_gist of the condition's previous message */
    char *unsent;           /* owned: a refusal's message that waits for the rate limit, or NULL */
    int64_t first_tried_at_us;
    uint64_t visit; /* the last walk that met it; see scheduler.n_visits */
    char uid[];
};

/* The values of one node label as small numbers. Domain 0 holds the nodes without the label. */
struct topology {
    uint32_t *domain_of; /* by slot */
    uint32_t n_domains;
};

/* The nodes in the order of the search. It is built again after nodes or their labels change. */
struct layout {
    struct arena *arena; /* NULL while the layout has to be built again */
    struct sched_node **nodes;
    uint64_t *versions; /* by slot: counts the pods that came to the node or left it */
    uint32_t n;
    struct dict topologies; /* by label */
};

/* How far the CEL selectors have come through the devices of the node attempt.sieved, so that an
 * interrupted search need not repeat them. */
struct device_sieve {
    struct dict progress; /* see device_selectors.c; its arena is owned */
    uint64_t work;
};

struct scheduler {
    struct arena *arena, *scratch;
    const struct scheduler_config *config;
    struct dict nodes, images; /* owned, by name */
    struct dict pods;          /* owned, by UID */
    struct dict namespaces;    /* for each namespace, how many of `pods` are in it */
    struct dict claim_users;   /* records: the number of placed pods, by "namespace/claim" */
    /* `mentions` counts the affinity terms of `pods` that refer to each "key=value" or "key". */
    struct dict mentions;
    struct selection services;
    struct supply supply;
    struct device_sieve sieve;
    struct dict preparing; /* pods in STAGE_PREPARING */
    struct dict assumed;   /* objects by UID, as they will be after the writes under way */
    size_t n_nominated;
    struct layout layout;
    struct attempt *attempt;     /* the cycle that is under way or paused, or NULL */
    struct arena *attempt_arena; /* holds the memory of `attempt` */
    /* These three note the changes that came while a cycle was paused, for sched_catch_up to apply.
     * `stale_nodes` is a set of names. */
    bool layout_is_stale, plans_are_stale;
    struct dict stale_nodes;
    size_t next_slot;
    int64_t lowest_priority;       /* no placed pod has a lower one */
    struct sched_metrics *metrics; /* NULL: nothing is measured */

    struct dict plans;               /* owned, by signature */
    TAILQ_HEAD(, plan) plans_by_use; /* the least recently used one first */
    struct dict tables;              /* struct row_table by its key; the plans own them together */
    size_t plans_bytes;              /* the memory of all plans and their tables */
    /* Indexes that find the plans and pods whose selectors and labels may match each other. See
     * relations.c. */
    struct dict plans_by_query, plans_by_trait, pods_by_query;
    /* Each walk over these indexes takes the next number and marks the members with it, so that it
     * handles each member once. */
    uint64_t n_visits;

    struct heap queues[N_QUEUES];
    int64_t n_arrivals;
    uint64_t n_changes;
    size_t n_pending; /* pods that have no node */
    uint64_t helped_at_change[N_PLUGINS];
    /* For each plugin, `n_changes` at the last helpful change that was not limited to one node. */
    uint64_t helped_anywhere_at_change[N_PLUGINS];
    TAILQ_HEAD(node_list, sched_node) nodes_by_help; /* the latest change first */
    unsigned awaited; /* a set that includes each plugin that has refused a waiting pod */
    bool review_due;
    int64_t review_at_us; /* the earliest time for the next look at all waiting pods */
};

/* --- nodes.c --- */

controller_changed_fn sched_node_changed;
/* sched_node_named finds or adds a node. sched_node_release frees one if its Node is gone and no
 * pod refers to it. */
struct sched_node *sched_node_named(struct scheduler *sched, const char *name);
void sched_node_release(struct scheduler *sched, struct sched_node *node);
void sched_node_free(struct sched_node *node);
/* Add the pod to the node (sign 1) or take it away (-1). */
void sched_node_count(struct scheduler *sched, struct sched_node *node, const struct sched_pod *pod,
                      int sign);
/* Drop the layout or the plans if they are stale. While a cycle is paused it does nothing. */
void sched_catch_up(struct scheduler *sched);
void sched_layout_ensure(struct scheduler *sched);
const struct topology *sched_topology(struct layout *layout, const char *label);

/* --- pods.c --- */

controller_changed_fn sched_pod_changed;
/* Assign the pod to a node, or nominate it for one. A NULL node takes the assignment or the
 * nomination back. */
void sched_place(struct sync *s, struct sched_pod *pod, struct sched_node *node);
void sched_nominate(struct sync *s, struct sched_pod *pod, struct sched_node *node);
void sched_pod_free(struct scheduler *sched, struct sched_pod *pod);

/* --- queues.c --- */

/* The only way to change a pod's stage. It also queues the key that does the next step. */
void sched_move(struct sync *s, struct sched_pod *pod, enum pod_stage stage);
/* Let a pod wait for a helpful change. After an error, it waits only for its back-off. */
void sched_park(struct sync *s, struct sched_pod *pod, bool after_error);
/* Note a change after which these plugins may accept what they refused. */
void sched_wake(struct sync *s, unsigned plugins);
/* Like sched_wake, for a change on one node. Except for PLUGINS_ACROSS_NODES, it can make only that
 * node fit. */
void sched_wake_on(struct sync *s, struct sched_node *node, unsigned plugins);
/* Whether only the nodes that changed since the pod's last attempt can have a new answer. */
bool sched_only_nodes_changed(const struct sync *s, const struct sched_pod *pod);
/* The pod for the next cycle. Without one, it returns NULL and sets the timer. */
struct sched_pod *sched_next_pod(struct sync *s);

/* --- refusal.c --- */

enum report_need {
    REPORT_NOTHING, /* the pod's condition already gives the same reasons */
    REPORT_IN_TURN, /* write the condition when the rate limit on reports allows it */
    REPORT_NOW,
};

/* A hash of a refusal's message that ignores its counts and the order of its reasons. */
uint64_t sched_refusal_gist(const char *message);
/* Decide how urgently the refusal in the pod's decision has to be written to its status. */
enum report_need sched_report_need(const struct sync *s, const struct sched_pod *pod);

/* --- decision.c --- */

struct decision *sched_decision(struct sched_pod *pod); /* creates it if the pod has none */
void sched_decision_drop(struct scheduler *sched, struct sched_pod *pod);
/* Append a write with an empty patch. */
struct sched_write *sched_write(struct sched_pod *pod, const struct kube_resource *resource,
                                const char *subresource, const struct val *object);
/* Until the write has ended, sched_assumed gives its `object` in place of the cached one. */
void sched_assume(struct scheduler *sched, const struct sched_write *write);
const struct val *sched_assumed(const struct scheduler *sched, const struct val *cached);
/* Send the writes of the pod's decision, and handle their results. This is the sync of a pod's
 * key. */
void sched_carry_out(struct sync *s, struct sched_pod *pod);

#endif
