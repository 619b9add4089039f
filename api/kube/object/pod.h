/* pod.h - facts that follow from a pod.
 *
 * What        Containers, effective resources, QoS, tolerations, node affinity and references.
 *             A `pod` is a whole Pod or a pod template: anything with a "spec".
 * Callers     rules, admission, the node authorizer, controllers, the scheduler.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_POD_H
#define API_KUBE_OBJECT_POD_H

#include "api/kube/object/val.h"

#define POD_MIRROR_ANNOTATION "kubernetes.io/config.mirror"

/* "initContainers", "containers", "ephemeralContainers", NULL. */
extern const char *const pod_container_lists[];

/* Visit the containers of all three lists. `break` leaves only the current list. */
#define POD_EACH_CONTAINER(container, pod)                                                         \
    for (const char *const *container##_list = pod_container_lists; *container##_list != NULL;     \
         container##_list++)                                                                       \
        VAL_EACH (container, val_get(val_get(pod, "spec"), *container##_list))

bool pod_is_sidecar(const struct val *init_container);
bool pod_is_mirror(const struct val *pod);
bool pod_has_ended(const struct val *pod); /* its phase is Succeeded or Failed */
bool pod_is_ready(const struct val *pod);

enum pod_resource_options {
    POD_WITH_STATUS = 1,      /* during a resize, count what the node has granted too */
    POD_WITHOUT_OVERHEAD = 2, /* leave out spec.overhead */
    POD_CONTAINERS_ONLY = 4,  /* leave out spec.overhead and spec.resources */
};

/* What the pod needs at its peak, as a new resource list. */
struct val *pod_requests(struct arena *a, const struct val *pod, unsigned options);
struct val *pod_limits(struct arena *a, const struct val *pod, unsigned options);
/* "Guaranteed", "Burstable" or "BestEffort", from the spec. */
const char *pod_qos_class(const struct val *pod);

bool resource_is_huge_pages(const char *name);
bool resource_is_native(const char *name);    /* without a domain, or in kubernetes.io */
bool resource_is_extended(const char *name);  /* such as example.com/gpu */
bool resource_is_pod_level(const char *name); /* may stand in spec.resources */

bool toleration_matches(const struct val *toleration, const struct val *taint);
/* The first toleration of the list that matches, or NULL. */
const struct val *tolerations_find(const struct val *tolerations, const struct val *taint);

/* An empty term matches no node. A NodeSelector matches when one of its terms does. */
bool node_term_matches(const struct val *term, const struct val *node);
bool node_selector_matches(const struct val *selector, const struct val *node);
/* Whether the node satisfies both the pod's spec.nodeSelector and its required node affinity. */
bool pod_selects_node(const struct val *pod, const struct val *node);

/* The names that the pod refers to, as a new list of strings. A name may occur several times. */
struct val *pod_secret_names(struct arena *a, const struct val *pod);
struct val *pod_config_map_names(struct arena *a, const struct val *pod);
/* The claims include those of the pod's ephemeral volumes. */
struct val *pod_claim_names(struct arena *a, const struct val *pod);

#endif
