/* silence.h - the taint with which the built-in `quick-failover` marks a silent node.
 *
 * What        The servers write it. See docs/reference/kubernetes/built-ins.md.
 * Callers     the servers, the controllers, the scheduler and the kubelet.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_SILENCE_H
#define API_KUBE_OBJECT_SILENCE_H

#include "api/kube/object/val.h"

#define SILENCE_TAINT "pintle/silent"
/* With the value "false" on a pod or its Deployment, this exempts the pod from quick failover. */
#define SILENCE_OPT_OUT_ANNOTATION "pintle/quick-failover"
/* On a replacement pod, this names the pod on a lost node that it replaces. */
#define SILENCE_REPLACES_ANNOTATION "pintle/replaces"

enum silence {
    SILENCE_NONE,
    SILENCE_SUSPECT, /* the node's pods count as not ready */
    SILENCE_LOST,    /* in addition, those of its pods that may run twice are replaced */
};

/* `node` may be NULL. */
enum silence silence_of(const struct val *node);
/* A merge patch that gives the Node this mark, on condition of its resourceVersion. */
struct val *silence_patch(struct arena *a, const struct val *node, enum silence mark);

#endif
