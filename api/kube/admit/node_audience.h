/* node_audience.h - the audiences for which a node may ask for a pod's token.
 *
 * What        A node may ask for the audiences of the pod's projected tokens and CSI drivers, and
 *             for those that RBAC grants it.
 * Callers     node_restriction.c.
 * Thread      the server's loop. It may suspend the request's task.
 */
#ifndef API_KUBE_ADMIT_NODE_AUDIENCE_H
#define API_KUBE_ADMIT_NODE_AUDIENCE_H

#include "api/kube/admit/admit.h"

/* Refuses a node's TokenRequest, which is bound to `pod`, if it asks for an audience that is not
 * allowed. */
struct kube_status *node_audience_check(struct kube_admission *ad, const struct val *pod);

#endif
