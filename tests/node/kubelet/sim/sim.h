/* sim.h - pods and their volumes on one node, in simulated time.
 *
 * What        The kubelet's volume code, pod machine, jobs and halt run unchanged on real mounts, in
 *             a mount namespace. The linker replaces drivers, runtime, API server, threads and clocks.
 * Callers     this folder.
 * Thread      main. Each seed has a process of its own, and frees nothing.
 */
#ifndef TESTS_NODE_KUBELET_SIM_SIM_H
#define TESTS_NODE_KUBELET_SIM_SIM_H

#include "node/kubelet/run/job.h"
#include "node/kubelet/volume/volumes.h"

/* tests/kube.cmake collects the names, so each stands on the macro's first line. */
#define SIMULATE(name, result, ...)                                                                \
    __typeof__(name) __wrap_##name, __real_##name;                                                 \
    result __wrap_##name(__VA_ARGS__)

#define ROOT "/run/kubelet"
#define CSI_DIR ROOT "/plugins/kubernetes.io/csi"
#define BUCKET "/run/bucket" /* what a pod may leave mounted in its emptyDir */
#define PODS 4u
#define VOLUMES 3u
#define TICK_MS 250u
#define TEXT(...) str_printf(sim.arena, __VA_ARGS__)
#define EACH_POD(p) for (struct sim_pod *p = sim.pods; (p) < sim.pods + PODS; (p)++)
#define EACH_VOLUME(v) for (struct sim_volume *v = sim.volumes; (v) < sim.volumes + VOLUMES; (v)++)
#define STORAGE_POD (&sim.pods[0]) /* it has no volume, and stands for the pod that serves them */

struct sim_pod {
    const char *name; /* also its UID */
    unsigned bit;
    struct val *object;
    enum { UNBORN, WANTED, DELETING, GONE } life; /* in the API server */
    uint64_t changed_ms;
    bool has_empty_dir, has_leftover, has_sub_paths;
    struct cri_item sandbox, container; /* the newest; without an ID there is none */
};

/* Each has a driver of its own, with its name. Sets of pods have their bits. */
struct sim_volume {
    const char *name, *unique_name, *data, *staging;
    struct val *claim, *pv, *policy;
    unsigned users;
    bool is_block, stages, leaves_file;
    bool is_troubled; /* during the storm its driver misbehaves */
    bool is_away;     /* its driver is restarting */

    bool is_attached, is_reported, is_staged, is_dirty;
    unsigned published;
    bool is_called; /* this kubelet waits for an answer */
    struct {
        const struct rpc_method *method; /* NULL: none */
        const struct sim_pod *pod;
        uint64_t due_ms;
    } work; /* it may outlast the call */
};

extern struct sim {
    struct arena *arena;
    uint64_t now_ms;
    struct sim_pod pods[PODS];
    struct sim_volume volumes[VOLUMES];
    bool is_stormy;

    struct kubelet *kubelet;
    uint64_t started_ms;
    unsigned steps_left; /* until the kubelet is killed; 0: it is not */
    bool is_killed, is_halting, has_halted;
    bool has_busy_copies; /* during a halt: no subPath can be unmounted */
    bool report_is_due, has_problem;
} sim;

/* run.c */
unsigned sim_below(unsigned n);
void sim_trace(const char *subject, const char *what, const char *detail);
void sim_require(bool holds, const char *subject, const char *claim);
struct val *sim_yaml(const char *fmt, ...) PRINTF_LIKE(1, 2);
void sim_write(const char *path, const char *text);
/* Make `target` like `source`, unless it exists, and mount that on it. */
void sim_bind(const char *source, const char *target);
/* Lose all mounts below ROOT. */
void sim_boot(void);

/* node.c */
void node_start(void);
void node_tick(void);
void node_halt(void);
/* Tell the kubelet of the pod's life and containers. */
void node_offer(struct sim_pod *p);
/* A place where other tasks may run, and where the kubelet may be killed. */
void node_step(struct task *task);
void runtime_begin(struct sim_pod *p, struct cri_item *item, int64_t attempt);
void runtime_end(struct cri_item *item);
bool runtime_runs(const struct cri_item *item);

/* storage.c */
void storage_create(struct sim_volume *v);
/* Leave the volume as upstream's kubelet would, for a pod or with NULL for none. */
void storage_inherit(struct sim_volume *v, const struct sim_pod *p);
/* The drivers' late work, the Node's status, and attaching. */
void storage_tick(void);
void storage_restart_driver(struct sim_volume *v);

/* story.c */
void story_play(void);

#endif
