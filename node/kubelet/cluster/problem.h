/* problem.h - a fault of the node that `kubectl describe node` shows.
 *
 * What        A condition that is True while the fault lasts and absent otherwise, and a warning
 *             event for each new text. It does not keep pods away. Problems of one type share
 *             their condition, line by line.
 * Callers     the pod network, the volumes and the host checks.
 * Thread      the loop's.
 * Lifetime    The struct has to live until the pool's tasks have returned: the kubelet's list
 *             keeps it, and the tasks of other problems read it.
 */
#ifndef NODE_KUBELET_CLUSTER_PROBLEM_H
#define NODE_KUBELET_CLUSTER_PROBLEM_H

#include "api/task/periodic.h"

struct kubelet;

/* All fields are private. */
struct node_problem {
    struct node_problem *next;
    struct kubelet *k;
    const char *type, *reason;
    char *error; /* owned: the text of the fault; NULL if there is none */
    /* `is_known` is set by the first report. Until then, a condition that an earlier process wrote
     * stays on the Node. */
    bool is_known;
    uint64_t pause_ms; /* the back-off after a refused patch of the Node */
    struct periodic periodic;
};

/* The texts are borrowed. */
void node_problem_start(struct node_problem *problem, struct kubelet *k, const char *type,
                        const char *reason);
void node_problem_deinit(struct node_problem *problem);
/* Report the text of the fault, or NULL if there is none. It does not suspend. */
void node_problem_set(struct node_problem *problem, const char *error);
/* Like node_problem_set, but it does nothing if the text is unchanged. It is for callers that
 * poll. */
void node_problem_update(struct node_problem *problem, const char *error);

#endif
