/* node_lifecycle.h - what the two parts of the node lifecycle controller share.
 *
 * What        node_lifecycle.c looks after single nodes and pods. node_lifecycle_zones.c decides
 *             when an unready node may get the taint that evicts its pods.
 * Callers     those two files.
 * Thread      the manager's.
 * Invariants  Each cached node has a struct node_health.
 */
#ifndef CONTROLLERS_MANAGER_CLUSTER_NODE_LIFECYCLE_H
#define CONTROLLERS_MANAGER_CLUSTER_NODE_LIFECYCLE_H

#include "controllers/frame/controller.h"
#include "controllers/frame/records.h"

struct node_health {
    bool registered;  /* it has been synced */
    int64_t heard_us; /* when this process last saw a heartbeat; the node's clock is not used */
    /* The time at which the zone's eviction rate lets the node get a NoExecute taint. It is
     * INT64_MAX while the node has not been given such a turn. */
    int64_t evict_at_us;
    /* The cache may lag, so the server is asked before a node counts as silent. `doubted_us` is the
     * value of `heard_us` at the last such question. */
    int64_t doubted_us;
    uint64_t read_renewal; /* a hash of the renewTime that the server last gave when asked */
};

struct node_lifecycle {
    struct dict nodes;      /* records of struct node_health */
    struct dict last_turns; /* records of int64_t: each zone's latest evict_at_us */
    bool all_down;          /* no node is ready, so the fault is probably the control plane's */
};

/* Whether the node has a NoExecute taint for being unready or unreachable. */
bool node_is_being_emptied(const struct val *node);
/* Give unready nodes their times for a NoExecute taint within the next monitor period, at each
 * zone's eviction rate. It queues its key again while a node is unready. */
void node_zones_sync(struct sync *s);

#endif
