/* events.h - the kubelet's events.
 *
 * What        Notes go through the controllers' recorder, and are sent one at a time.
 * Callers     everything in node/kubelet.
 * Thread      the loop's. Nothing here suspends.
 */
#ifndef NODE_KUBELET_CLUSTER_EVENTS_H
#define NODE_KUBELET_CLUSTER_EVENTS_H

#include "api/kube/object/val.h"

struct kubelet;

void node_events_start(struct kubelet *k);
void node_events_destroy(struct kubelet *k);

/* `container` is a container's name, or NULL. `type` is "Normal" or "Warning". */
void pod_event(struct kubelet *k, const struct val *pod, const char *container, const char *type,
               const char *reason, const char *fmt, ...) PRINTF_LIKE(6, 7);
void node_event(struct kubelet *k, const char *type, const char *reason, const char *fmt, ...)
    PRINTF_LIKE(4, 5);

#endif
