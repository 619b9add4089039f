/* pods.h - the pods of this node.
 *
 * What        Follows the API server and the manifest folder, and runs each pod's state machine
 *             against the container runtime.
 * Callers     kubelet.c, and the parts that look at pods.
 * Thread      the loop's.
 * Lifetime    A view and its trees are valid until the caller suspends or returns to the loop.
 */
#ifndef NODE_KUBELET_RUN_PODS_H
#define NODE_KUBELET_RUN_PODS_H

#include "node/kubelet/kubelet.h"

struct pod_view {
    /* The Pod with the resources that this node has granted. Its own "status" may be old.
     * A static pod has its own UID, not that of its mirror pod. */
    const struct val *object;
    const struct val *status; /* the newest PodStatus; NULL at first */
    struct cri_pod seen;      /* empty at first */
    const char *mirror_uid;   /* "" unless it is a static pod with a mirror pod */
    bool active;              /* admitted, and containers run or may still run */
    bool stopped;             /* no container will run again */
    bool released;            /* it has stopped, and its volumes are removed */
    bool reported;            /* no status waits to be sent */
    bool ending;              /* deleted, evicted or finished */
    bool at_rest;             /* after pods_halt: nothing of the pod is left to stop */
    bool critical;            /* static, or of a system priority */
};

struct pod_views {
    struct pod_view *items;
    size_t n;
};

/* Why the node ends a pod. The pod becomes Failed. Texts are copied. */
struct pod_eviction {
    /* The reason for the pod's status, such as "Evicted" or "Terminated". NULL only shortens the
     * grace period of a pod that is ending anyway. */
    const char *reason;
    const char *message;
    int64_t grace_s; /* an upper bound for the pod's own grace period; negative: none */
    bool disruption; /* add the condition DisruptionTarget */
};

/* Set k->pods. Call it once the runtime has answered and the other parts exist. Until then the
 * functions below see no pods. */
void pods_start(struct kubelet *k);
/* Start nothing more, and make the running tasks return. */
void pods_stop(struct kubelet *k);
void pods_destroy(struct kubelet *k);

struct pod_views pods_list(const struct kubelet *k, struct arena *a);
bool pods_find(const struct kubelet *k, const char *namespace, const char *name,
               struct pod_view *out);
bool pods_find_uid(const struct kubelet *k, const char *uid, struct pod_view *out);
/* A copy of the Pod with its newest status, and without kind and apiVersion. */
struct val *pod_view_with_status(struct arena *a, const struct pod_view *view);
/* Returns a counter that rises whenever a pod may have come, changed or gone. */
uint64_t pods_count_changes(const struct kubelet *k);
/* Whether this is a static pod whose manifest has been unusable since the kubelet started.
 * pods_find does not find such a pod, but its containers and files must be left as they are. */
bool pods_is_held(const struct kubelet *k, const char *uid);
/* Whether every source of pods and the runtime have been read. From then on, a pod has containers
 * only if pods_find_uid finds it or pods_is_held is true. */
bool pods_are_known(const struct kubelet *k);
/* False only if the pod is known to have stopped, or to be gone with its containers. */
bool pods_may_run(const struct kubelet *k, const char *uid);
/* NULL, or why the node cannot be Ready. */
const char *pods_error(const struct kubelet *k, struct arena *a);

/* Something that the pod uses has changed: refresh its volumes and retry what has failed. */
void pods_wake(struct kubelet *k, const char *uid);
/* Step the pod's state machine, because one of its volumes has become ready. */
void pods_step(struct kubelet *k, const char *uid);
/* New images have arrived: retry the failed starts of its containers without their back-off. */
void pods_retry_starts(struct kubelet *k, const char *uid);
/* Begin to end the pod as Failed, and return at once. The pod has stopped when it is no longer
 * `active`. */
void pods_evict(struct kubelet *k, const char *uid, const struct pod_eviction *eviction);
/* Begin to stop the pod for a reboot without failing it, and return at once. See
 * pod_machine_halt. */
void pods_halt(struct kubelet *k, const char *uid, int64_t grace_s);
/* Begin to remove the dead containers and the logs of a pod that is `released`. */
void pods_discard(struct kubelet *k, const char *uid);

#endif
