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
    bool registered;     /* it has been synced */
    int64_t heard_us;    /* when this process last saw a heartbeat; the node's clock is not used */
    int64_t evict_at_us; /* its turn for a NoExecute taint; INT64_MAX while it has none */
    int64_t doubted_us;  /* the heard_us for which the server was last asked */
    uint64_t read_renewal; /* a hash of the renewTime that the server last gave when asked */
};

struct node_lifecycle {
    struct dict nodes;      /* records of struct node_health */
    struct dict last_turns; /* records of int64_t: each zone's latest evict_at_us */
    bool all_down;          /* no node is ready, so the fault is probably the control plane's */
};

/* Whether the node has a NoExecute taint for being unready or unreachable. */
bool node_is_being_emptied(const struct val *node);
/* Hand out the turns of one monitor period. It queues its key again while a node is unready. */
void node_zones_sync(struct sync *s);

#endif
