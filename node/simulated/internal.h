/* internal.h - a pod on a simulated node.
 *
 * What        pods.c steps its machine, runtime.c carries out the actions, and inputs.c looks for
 *             what the pod needs. The controller's state is a dict of such pods by UID.
 * Callers     this folder.
 * Thread      the manager's.
 */
#ifndef NODE_SIMULATED_INTERNAL_H
#define NODE_SIMULATED_INTERNAL_H

#include "api/kube/object/pod.h"
#include "node/kubelet/pod/config.h"
#include "node/kubelet/pod/machine.h"
#include "node/simulated/simulated.h"

#define PODS KUBE_RESOURCE(pods)
#define CLAIMS KUBE_RESOURCE(persistentvolumeclaims)

struct simulated_pod {
    struct pod_machine machine;
    struct cri_item *sandboxes, *containers; /* owned; newest first */
    bool is_admitted;
    /* When to reject a pod that still fails admission; 0 until it first fails. */
    int64_t reject_at_us;
    char uid[];
};

/* One sync of a pod. */
struct pod_sync {
    struct sync *s;
    struct arena *a;
    const struct val *stored;
    struct simulated_pod *pod;
    struct pod_host host;
};

/* pods.c */
void simulated_sync_pod(struct sync *s);
controller_changed_fn simulated_pod_changed;
void simulated_pods_clear(void *state);
/* `container` may be NULL. */
void simulated_event(const struct pod_sync *p, const char *container, const char *type,
                     const char *reason, const char *message);

/* runtime.c */
/* What the container does: "ready", "unready", "succeeded", "failed" or "unpullable". */
const char *simulated_state(const struct pod_sync *p, const char *container);
/* Fill an empty runtime with what the stored status shows as running. */
void simulated_adopt(const struct pod_sync *p);
/* Move each container into the state that simulated_state gives, and show the result to the pod's
 * state machine. */
void simulated_observe(const struct pod_sync *p);
/* Carry the action out, and report its end to the machine. */
void simulated_perform(const struct pod_sync *p, const struct pod_action *action);
/* Free the item with this ID, or all if it is NULL. */
void simulated_remove(struct cri_item **items, const char *id);

/* inputs.c: both record the events of a failure. */
const char *simulated_check_volumes(const struct pod_sync *p);
struct pod_outcome simulated_check_container(const struct pod_sync *p, const struct val *container);

#endif
