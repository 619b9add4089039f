/* step.h - the inside of a pod's state machine.
 *
 * What        What the machine remembers between steps, and what one step derives from its inputs.
 * Callers     this folder.
 * Thread      the machine's.
 */
#ifndef NODE_KUBELET_POD_STEP_H
#define NODE_KUBELET_POD_STEP_H

#include <stdlib.h>
#include <sys/param.h>

#include "api/kube/object/pod.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/pod/config.h"
#include "node/kubelet/pod/machine.h"
#include "node/kubelet/pod/resources.h"

/* The first pause after a failed action. It doubles with each failure. */
#define RETRY_FIRST_MS UINT64_C(500)
#define RETRY_MAX_MS 10000u
/* The first pause after a container's second crash or a failed pull. It doubles with each
 * failure. */
#define BACK_OFF_FIRST_MS 10000u
#define RESTARTING_ALL "RestartingAllContainers"

struct retry {
    uint64_t at_ms, pause_ms;
};

struct probe_memory {
    uint64_t due_ms;
    int64_t streak; /* results in a row: successes count up from 0, failures down */
    unsigned n_results;
    bool running;
    enum { PROBE_OPEN, PROBE_PASSED, PROBE_FAILED } verdict;
};

/* One run of a container. All of it is forgotten when the next run appears. */
struct run_memory {
    uint64_t key; /* the hash of the container's ID */
    struct probe_memory probes[POD_N_PROBES];
    enum { STOP_NONE, STOP_IN_HOOK, STOP_DUE, STOP_SENT } stop;
    uint64_t kill_at_ms;
    struct retry stop_retry;
    bool must_restart; /* the node stopped it in order to replace it */
    /* It was stopped for a reboot of the host, so the exit code 0 does not mean that it has
     * finished its work. */
    bool is_cut_short;
    uint64_t ended_ms;      /* when its end was noticed */
    uint64_t restart_at_ms; /* when the back-off ends; set together with `ended_ms` */
    bool back_off_told;
};

/* A copy of a verdict. */
struct kept_verdict {
    char *reason, *message; /* owned; both NULL: there is none */
};

/* What decides the cgroup of a container. */
struct container_size {
    struct val *own;       /* its ResourceRequirements; may be NULL */
    struct val *inherited; /* the same, with the pod-level limits added where it has none */
};

struct container_memory {
    struct run_memory run;
    /* A hash of the container's image and resources. When it changes, all back-off ends. */
    uint64_t definition;
    uint64_t back_off_ms; /* the pause after the last crash */
    bool has_crashed;
    /* The size that the newest run has, which is owned. Its `inherited` is NULL until the size is
     * known. */
    struct container_size applied;
    struct kept_verdict failure; /* why the last start failed */
    struct retry start_retry;
};

struct pod_memory {
    struct container_memory *containers; /* owned; in the order of POD_EACH_CONTAINER */
    size_t n_containers;
    uint64_t born_ms;

    bool busy; /* an exclusive action is running */
    struct retry retries[POD_PURGE + 1];
    size_t starting; /* 1 + the index of the container that is being started; 0: none */
    int64_t starting_attempt;

    /* These say that the pod's cgroup and volumes need no new action. Each is set when its action
     * begins, and cleared by a change of the pod. */
    bool cgroup_fresh, volumes_fresh;
    bool volumes_begun, claims_returned;
    bool network_error_told;
    uint64_t stopped_sandbox; /* the hash of the ID of the sandbox that was stopped last */
    bool restarting_all;

    /* A resize widens the pod's cgroup, changes the containers, and then narrows the cgroup. */
    enum { RESIZE_NONE, RESIZE_GRANTED, RESIZE_CONTAINERS, RESIZE_CGROUP } resize;
    struct val *widened;      /* owned: the pod with room for the old and the new size */
    struct val *first_limits; /* owned: spec.resources.limits when the machine began */
    int64_t resize_generation;
    char *resize_error;             /* owned */
    struct container_size resizing; /* owned: what POD_RESIZE_CONTAINER is applying */
    struct kept_verdict resize_pending;
    bool resize_pending_told;

    struct kept_verdict verdict;
    bool disruption, discarded, status_is_final;
    int64_t grace_max_s;
};

enum container_role { ROLE_INIT, ROLE_SIDECAR, ROLE_MAIN, ROLE_EPHEMERAL };

/* One container of the spec during a step. */
struct slot {
    const char *name;
    const struct val *spec;
    enum container_role role;
    struct container_memory *memory;
    const struct val *old;                    /* its ContainerStatus of the last step */
    const struct cri_item *latest, *previous; /* its runs in the runtime; may be NULL */
    const struct cri_item *unstarted;         /* a container that was created and has never run */
    struct val *status;                       /* the ContainerStatus of its newest run */
    const struct val *ended;                  /* that run's state.terminated, or NULL */
    bool running;
    bool current; /* that run is in the pod's present, usable sandbox */
    bool started, ready;
    struct pod_verdict waiting; /* why there is no new run yet */
};

struct step {
    struct arena *a;
    const struct pod_host *host;
    struct pod_machine *m;
    struct pod_memory *memory;
    const struct val *pod;
    const struct cri_item *sandbox; /* the newest one; may be NULL */
    bool sandbox_usable;
    struct slot *slots;
    size_t n_slots;
    struct pod_plan plan;
    struct pod_action **tail;
};

#define EACH_SLOT(c, s) for (struct slot *c = (s)->slots; (c) < (s)->slots + (s)->n_slots; (c)++)

/* step.c */
uint64_t step_key(const char *id);
/* Replace an owned tree or text by a copy. The new value may be NULL. */
void step_keep(struct val **owned, const struct val *v);
void step_keep_text(char **owned, const char *text);
void step_keep_verdict(struct kept_verdict *owned, struct pod_verdict verdict);
void step_keep_size(struct container_size *owned, struct container_size size);
bool step_start_failed_with(const struct container_memory *c, const char *reason);
void step_retry_later(struct retry *retry, uint64_t now_ms, uint64_t first_ms, uint64_t max_ms);
/* Whether `at_ms` has been reached. If not, it arranges for another step at that time. */
bool step_is_due(struct step *s, uint64_t at_ms);
/* The monotonic time `delay_ms` after a moment of the wall clock, but not before now. */
uint64_t step_time_after(const struct step *s, int64_t wall_us, uint64_t delay_ms);
/* Add an action. `c` may be NULL. */
struct pod_action *step_act(struct step *s, enum pod_action_kind kind, const struct slot *c,
                            const char *id);
/* Like step_act, for an action of which only one may run at a time. Returns NULL if it has to wait
 * for another one, or for its retry time. */
struct pod_action *step_try(struct step *s, enum pod_action_kind kind, const struct slot *c,
                            const char *id);
void step_event(struct step *s, const struct slot *c, const char *type, const char *reason,
                const char *fmt, ...) PRINTF_LIKE(5, 6);

/* slots.c */
void step_read_slots(struct step *s);
/* Whether this run of the container was stopped for a reboot of the host, and then exited with
 * 0. */
bool step_is_interrupted(const struct slot *c, const struct cri_item *run);
/* Returns the ContainerState to report for a container that the runtime no longer knows. */
struct val *step_lost_state(struct arena *a);

/* Whether the newest run was made from another image than the spec names, and has to be replaced.
 * An init container may finish its work. */
bool step_is_outdated(const struct step *s, const struct slot *c);

/* restart.c */
/* The action of the first restart rule that matches the ended run; "" when none does. */
const char *step_restart_rule(const struct slot *c);
const char *step_restart_policy(const struct step *s, const struct slot *c);
/* Whether the ended run counts as a failure. */
bool step_has_failed(const struct step *s, const struct slot *c);
bool step_policy_restarts(const struct step *s, const struct slot *c);
bool step_will_restart(const struct step *s, const struct slot *c);
bool step_can_restart_all(const struct step *s);
/* Whether no container is left to run. */
bool step_is_finished(const struct step *s);
/* Whether the back-offs allow a start now. Sets c->waiting. */
bool step_may_start(struct step *s, struct slot *c);
void step_start_done(struct container_memory *c, uint64_t now_ms, struct pod_outcome outcome);

/* start.c */
void step_run(struct step *s);

/* stop.c */
int64_t step_grace_s(const struct step *s);
/* Begin to stop a container, or shorten the grace period of one that is stopping. `why` may be
 * NULL. */
void step_stop(struct step *s, struct slot *c, int64_t grace_s, const char *why);
void step_advance_stops(struct step *s);
/* Stop all containers and then the sandboxes. Returns true when that is done. */
bool step_stop_everything(struct step *s);
void step_restart_all(struct step *s);
void step_collect_garbage(struct step *s);
void step_end(struct step *s);
void step_halt(struct step *s);

/* probes.c */
void step_begin_probes(const struct step *s, struct slot *c);
void step_probe(struct step *s, struct slot *c);
void step_probe_done(struct run_memory *run, uint64_t now_ms, const struct pod_action *action,
                     struct pod_outcome outcome);

/* resize.c */
struct container_size step_size_of(const struct step *s, const struct val *container);
/* The size that an earlier kubelet has given a container. A resize may have been granted since. */
struct container_size step_size_reported(const struct step *s, const struct val *status);
void step_resize(struct step *s);

/* status.c and conditions.c */
void step_report(struct step *s);
/* `outcome` is the phase that the pod has or is about to have. */
struct val *step_conditions(const struct step *s, const char *outcome);

#endif
