/* node_object.h - what a kubelet says about its Node.
 *
 * What        Pure functions from settings and facts to the Node and its status.
 * Callers     report.c, and the writers of objects that a Node owns.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_CLUSTER_NODE_OBJECT_H
#define NODE_KUBELET_CLUSTER_NODE_OBJECT_H

#include "node/kubelet/cri/reports.h"
#include "node/kubelet/host/facts.h"

/* The index of the condition Ready. The pressure conditions come before it. */
#define NODE_CONDITION_READY N_PRESSURES

struct node_state {
    const char *error;                         /* why the node is not Ready; NULL if it is */
    const char *runtime;                       /* "containerd://1.6.20" */
    const struct val *images, *volumes_in_use; /* may be NULL */
};

/* The Node to register, without a status. */
struct val *node_object_initial(struct arena *a, const struct node_config *settings,
                                const struct node_facts *facts);
/* Returns the metadata that a starting kubelet sets on a Node that exists already. */
struct val *node_object_adoption(struct arena *a, const struct node_config *settings,
                                 const struct node_facts *facts);
/* The kubelet's fields of the status, without times. Extended resources come from device plugins,
 * or else from facts->node. */
struct val *node_object_status(struct arena *a, const struct node_config *settings,
                               const struct node_facts *facts, const struct node_state *state);
/* Whether `node` has other conditions or resources than `status`. */
bool node_object_contradicts(struct arena *a, const struct val *node, const struct val *status);
/* Add the conditions' times. */
void node_object_stamp(struct arena *a, struct val *status, const struct val *node, int64_t now_us);
/* The strategic merge patch that gives `node` this status. */
struct val *node_object_patch(struct arena *a, const struct val *status, const struct val *node);
/* status.images from the runtime's list. A negative `n_max` is no limit. */
struct val *node_object_images(struct arena *a, const struct cri_image *images, int64_t n_max);
/* The reason of the event for a condition that has become true or false. */
const char *node_condition_event(size_t index, bool holds);
/* Give `object` the Node's name, and make the Node its only owner. */
void node_object_own(struct arena *a, const struct val *node, struct val *object);

#endif
