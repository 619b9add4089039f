/* machine.h - the life of one pod, as a pure state machine.
 *
 * What        What is wanted, what the runtime shows and the time go in. Actions and the pod's
 *             status come out. The stage only moves forward:
 *
 *                 active ──► ending ──► stopped ──► released ──► purged
 *
 * Callers     node/kubelet/run, tests.
 * Thread      its owner's.
 * Invariants  Nothing here needs to be on disk: a new machine carries on from the pod's status and
 *             the runtime's containers. A phase is terminal only once the pod has stopped.
 *             The caller reports the end of each action except events. After one that changes
 *             the runtime it first passes a fresh observation.
 */
#ifndef NODE_KUBELET_POD_MACHINE_H
#define NODE_KUBELET_POD_MACHINE_H

#include "node/kubelet/pod/host.h"

#define POD_NEVER UINT64_MAX

enum pod_stage { POD_ACTIVE, POD_ENDING, POD_STOPPED, POD_RELEASED, POD_PURGED };

enum pod_action_kind {
    /* Exclusive: only one of these runs at a time. */
    /* Make or resize the pod's cgroup for the resources in `object`. */
    POD_SIZE_CGROUP,
    /* Begin to set up the volumes. pod_host.lacks_volumes tells when they are ready. */
    POD_SET_UP_VOLUMES,
    /* Allocate the pod's devices and start its sandbox. `number` is the attempt. */
    POD_RUN_SANDBOX,
    /* Pull the image, create the container unless `id` is set, start it and run its postStart hook.
     * `number` is the attempt. */
    POD_START_CONTAINER,
    POD_RESIZE_CONTAINER,
    POD_STOP_SANDBOX,
    POD_REMOVE_CONTAINER, /* also removes its log, unless `number` is 1 */
    POD_REMOVE_SANDBOX,
    /* Unprepare the pod's ResourceClaims. This comes before the phase is terminal, because that
     * phase frees them for other pods. */
    POD_RETURN_CLAIMS,
    POD_RELEASE, /* remove the pod's volumes and its cgroup */
    POD_PURGE,   /* remove the pod's directories */
    /* These run beside all others. */
    POD_PRE_STOP,       /* `object` is the hook, `number` its seconds */
    POD_STOP_CONTAINER, /* `number` is the seconds until the kill */
    POD_PROBE,          /* `object` is the probe, `number` an enum pod_probe_kind */
    POD_EVENT,
};

enum pod_probe_kind { POD_STARTUP_PROBE, POD_LIVENESS_PROBE, POD_READINESS_PROBE, POD_N_PROBES };

struct pod_action {
    struct pod_action *next;
    enum pod_action_kind kind;
    const char *container; /* the container's name, or "" */
    const char *id;        /* the ID of the container or sandbox, or "" */
    int64_t number;
    const struct val *object;
    const char *type, *reason, *message; /* only for POD_EVENT */
};

struct pod_outcome {
    const char *error;  /* NULL: success */
    const char *reason; /* why a start failed, such as "ErrImagePull" */
    /* The action neither succeeded nor failed, because the runtime was unreachable or a probe could
     * not be made. */
    bool undecided;
};

/* The result of one step. It is valid until the arena or the machine changes. */
struct pod_plan {
    struct pod_action *actions;
    uint64_t wake_ms; /* step again by then; may be POD_NEVER */
    bool status_changed;
    /* The "terminated" states that this step has seen for the first time, each with the "type" of
     * its container. It is NULL if there are none. */
    struct val *exits;
};

/* Why the node refuses or ends a pod. */
struct pod_verdict {
    const char *reason; /* NULL: there is no objection */
    const char *message;
};

/* Callers only read the fields. The trees are owned, and any function below may replace them. */
struct pod_machine {
    enum pod_stage stage;
    /* The Pod with the resources that the node has granted. Of its status it has only the
     * conditions and the claims. */
    struct val *pod;
    /* The PodStatus to report. Before the first step it is the one that the pod came with, and may
     * be NULL. */
    struct val *status;
    struct cri_pod seen;       /* the last observation */
    bool halted;               /* pod_machine_halt has been called */
    bool at_rest;              /* it is halted, and the last step found nothing left to stop */
    struct pod_memory *memory; /* private */
};

void pod_machine_init(struct pod_machine *m, struct arena *a, const struct val *pod);
void pod_machine_deinit(struct pod_machine *m);

/* Give the machine a newer version of the pod. Changed resources take effect only after
 * pod_machine_resize. */
void pod_machine_want(struct pod_machine *m, struct arena *a, const struct val *pod);
/* Grant the resources of `pod`, or report them as "Deferred" or "Infeasible". */
void pod_machine_resize(struct pod_machine *m, struct arena *a, const struct val *pod,
                        struct pod_verdict objection);
/* Give the machine the pod's sandboxes and containers as the runtime reports them. The items are
 * borrowed until the next call. */
void pod_machine_see(struct pod_machine *m, struct cri_pod seen);
/* Set the volumes up again, and retry what has lacked an object or a plugin. */
void pod_machine_refresh(struct pod_machine *m);
/* End the back-off after failed starts of the sandbox and the containers, but not after crashes. */
void pod_machine_retry_starts(struct pod_machine *m);
/* Fail a pod that has not been admitted. */
void pod_machine_reject(struct pod_machine *m, struct arena *a, struct pod_verdict verdict);
/* End the pod as Failed. `grace_s` bounds its grace period unless it is negative. */
void pod_machine_evict(struct pod_machine *m, struct pod_verdict verdict, int64_t grace_s,
                       bool disruption);
/* Stop containers and sandbox within `grace_s`, and start none. The pod stays active unless its
 * restart policy ends it, so a new machine starts it again. */
void pod_machine_halt(struct pod_machine *m, int64_t grace_s);
/* End the pod, and remove its dead containers and its logs too. */
void pod_machine_discard(struct pod_machine *m);

void pod_machine_done(struct pod_machine *m, const struct pod_host *host,
                      const struct pod_action *action, struct pod_outcome outcome);
/* Decide what to do next, and bring the status up to date. Needs an observation. */
struct pod_plan pod_machine_step(struct pod_machine *m, struct arena *a,
                                 const struct pod_host *host);

#endif
