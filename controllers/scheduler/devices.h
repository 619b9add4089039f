/* devices.h - dynamic resource allocation.
 *
 * What        Chooses devices from ResourceSlices for the ResourceClaims of a pod.
 * Callers     controllers/scheduler.
 * Thread      the manager's.
 * Lifetime    All structs live for one slice of a cycle.
 */
#ifndef CONTROLLERS_SCHEDULER_DEVICES_H
#define CONTROLLERS_SCHEDULER_DEVICES_H

#include "controllers/scheduler/cycle.h"

#define CLAIM_DEVICES_MAX 32u /* the API's limit for one allocation */
/* The most devices that are allocated for one pod at once, which bounds the search's recursion. A
 * pod that needs more fits no node. */
#define POD_DEVICES_MAX 128u
/* The search for devices may take DEVICE_STEPS_OF_NODE steps on each node. Further steps come from
 * a reserve of DEVICE_STEPS_OF_CYCLE that all nodes of a cycle share. A node for which both run out
 * does not fit. */
#define DEVICE_STEPS_OF_NODE 128
#define DEVICE_STEPS_OF_CYCLE 100000
/* The same two budgets for evaluating CEL selectors, in CEL's steps. Using up the reserve takes
 * over a second. */
#define DEVICE_WORK_OF_NODE 300000u
#define DEVICE_WORK_OF_CYCLE 30000000u

enum device_outcome { DEVICES_UNTRIED, DEVICES_FOUND, DEVICES_LACKING, DEVICES_ABANDONED };

struct device {
    const struct val *spec;
    const struct val *slice; /* the spec of its ResourceSlice */
    /* `place` is `spec` or `slice`, whichever has nodeName, nodeSelector or allNodes. */
    const struct val *place;
    const char *id;   /* driver/pool/name */
    int64_t revision; /* the resourceVersion of its ResourceSlice */
    struct device_pool *pool;
    const struct val *taints; /* its own, and those of DeviceTaintRules */
    int n_users, n_sole_users;
    struct dict capacity_left; /* struct quantity by name */
    struct device *next;       /* the next device that the node being searched offers */
};

/* One way to fill a request: its `exactly`, or an element of its `firstAvailable`. */
struct device_option {
    struct device_option *next;
    const struct val *spec, *class;
    const char *name; /* "request" or "request/subrequest" */
    int64_t points;   /* higher for an earlier element */
    /* Caches by device ID what the option would use of that device: a map of capacities, or a null
     * value if the device does not match. */
    struct dict takes;
};

struct device_request {
    struct device_request *next;
    const struct val *claim;
    const char *name;
    struct device_option *options;
    /* The number of requests directly after this one that are interchangeable with it. */
    int64_t n_twins;
};

struct device_pick {
    const struct device_request *request;
    const struct device_option *option;
    struct device *device;
    const struct val *takes;
};

/* The ResourceClaim that a pod needs for its extended resources, on those nodes that do not list
 * them as allocatable. */
struct extended_need {
    const struct val *claim; /* NULL if these nodes list all the resources, so none is needed */
    bool is_draft;           /* the claim does not exist yet */
    struct val *mappings;    /* the requestMappings for the pod's status */
    struct device_request *requests;
    const char *obstacle;
};

struct pod_devices {
    struct dict claims;              /* by name */
    struct device_request *requests; /* the requests of the claims that have no allocation yet */
    /* `tail` is the end of that list, where the requests of an extended_need are added. */
    struct device_request **tail;
    struct dict classes; /* DeviceClasses by the extended resource that they provide */
    struct dict needs;   /* struct extended_need by the resources that it covers */
    /* `misplaced` is a claim whose allocation keeps the pod from a node, and that no other pod
     * uses, so it can be deallocated. */
    const struct val *misplaced;
    struct dict pools;                /* by driver/name */
    struct objects roaming;           /* ResourceSlices without a nodeName */
    struct dict programs;             /* compiled selectors by their text */
    int64_t *points;                  /* each node's raw score, by slot */
    enum device_outcome *outcomes;    /* the result of each node's search, by slot */
    int n_spare_steps;                /* what is left of DEVICE_STEPS_OF_CYCLE */
    uint64_t spare_work;              /* what is left of DEVICE_WORK_OF_CYCLE */
    const struct sched_node *glutton; /* the node that used up the reserve, or NULL */
    bool starves_others;              /* a later node's search was then abandoned */

    /* The search on the node at hand. */
    struct device *offered;
    bool lacks_slices;
    int n_steps_left;      /* negative once the search is abandoned or interrupted */
    uint64_t earlier_work; /* CEL steps spent on this node before the search was last restarted */
    uint64_t n_looks;      /* checks of devices since the search was last restarted */
    struct device_pick picks[POD_DEVICES_MAX];
    size_t n_picks;
};

/* --- devices.c --- */

/* Whether all claims of the pod exist and may be used by it. */
bool devices_are_claimed(struct cycle *c);
/* Set c->devices and enable the device filter, if the pod needs claims. Returns NULL, or why the
 * pod cannot be scheduled on any node. */
MUST_CHECK const char *devices_prepare(struct cycle *c);
filter_fn filter_devices;
scorer_fn devices_score;
/* Keep what the searches have found for the cycle's next slice. */
void devices_pause(struct cycle *c);
/* Restore the cycle's shared budgets. Call it before a search is repeated on a node that has
 * passed. */
void devices_refill_reserve(struct cycle *c);
/* Call it after the pass over the nodes. If one node used up the shared budget and starved others,
 * the pod's next attempt starts behind that node. */
void devices_end_search(struct cycle *c);
/* When no node fits: give up an allocation that is in the way. Returns whether there was one. */
bool devices_release(struct cycle *c);
/* Returns whether the pod needs a new ResourceClaim for its extended resources on this node. If so,
 * the pod's decision is only to create that claim, and the pod gets another cycle afterwards. */
bool devices_draft(struct cycle *c, const struct sched_node *node);
/* Add the writes that allocate and reserve the claims to the pod's decision. */
void devices_reserve(struct cycle *c, const struct sched_node *node);
/* Whether the binding conditions of all devices hold. It sets *error when waiting cannot help. */
bool devices_are_ready(struct sync *s, const struct sched_pod *pod, const char **error);

/* --- device_extended.c --- */

/* Returns DeviceClasses by the extended resource that they provide, for pod_devices.classes. */
struct dict extended_classes(struct cycle *c);
/* Whether the pod gets a resource through a claim on this node. */
bool extended_is_claimed(const struct cycle *c, const struct sched_node *node,
                         const char *resource);
/* Build a ResourceClaim for the extended resources that the pod gets through a claim on this node.
 * Returns NULL when there are none. */
struct val *extended_draft(struct cycle *c, const struct sched_node *node, struct val **mappings);

/* --- device_pools.c --- */

void devices_prepare_pools(struct cycle *c);
/* Collect the devices that the node can use in pod_devices.offered, and set `lacks_slices` if one
 * of their pools is incomplete or has duplicates. */
void devices_offer(struct cycle *c, const struct sched_node *node);
/* The attribute or capacity `name` in `map`. Either may leave out the domain of the driver. */
const struct val *device_property(const struct device *device, const struct val *map,
                                  const char *name);
/* Add (1) or remove (-1) a user. `takes` is NULL for a sole user. Returns false if overdrawn. */
bool device_use(struct device *device, const struct val *takes, int sign);

/* --- device_selectors.c --- */

/* Call these before and after each run of a search on a node, to account for the work of its CEL
 * selectors. Leave the second call out if the search was interrupted. */
void devices_begin_sieve(struct cycle *c, const struct sched_node *node);
void devices_end_sieve(struct cycle *c);
/* Whether the selectors of the option and its class match. It may abandon or interrupt the search. */
bool device_is_selected(struct cycle *c, const struct device_request *request,
                        const struct device_option *option, const struct device *device);

/* --- device_search.c, device_allocation.c --- */

/* Set `n_twins` of all requests. */
void devices_find_twins(struct device_request *requests);
/* Search the node for devices that fill all requests. DEVICES_FOUND sets pod_devices.picks.
 * DEVICES_UNTRIED means that the time slice ended first, and cycle.is_interrupted is set. */
enum device_outcome devices_search(struct cycle *c, const struct sched_node *node);
/* Whether a constraint's or configuration's list of requests covers the pick. */
bool device_pick_is_named(const struct device_pick *pick, const struct val *entry);
/* The claim's status.allocation, from `picks`. */
struct val *devices_allocation(struct cycle *c, const struct val *claim,
                               const struct sched_node *node);

#endif
