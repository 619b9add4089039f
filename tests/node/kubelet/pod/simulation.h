/* simulation.h - pod machines on a simulated runtime, API server and clock.
 *
 * What        Plays the steps of tests/kube/scenarios. Each status goes through the API server's
 *             own patch and validation code. A broken rule fails the running test.
 * Callers     the tests of this folder.
 * Thread      one.
 */
#ifndef TESTS_NODE_KUBELET_POD_SIMULATION_H
#define TESTS_NODE_KUBELET_POD_SIMULATION_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/pod.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/pod/config.h"
#include "node/kubelet/pod/machine.h"
#include "node/kubelet/pod/resources.h"

#define SIM_PODS_MAX 8u
#define SIM_TICK_MS 50u

struct sim_call {
    struct sim_call *next;
    struct pod_action action;
    uint64_t ends_ms;
};

struct sim_pod {
    const struct val *script;   /* its "create" step */
    struct val *stored;         /* in the API server */
    struct val *runtime;        /* CRI's statuses of "sandboxes" and "containers", newest first */
    struct val *history;        /* every stored status that no step has matched yet */
    struct val *events;         /* their reasons */
    struct val *started;        /* "name/attempt" of every run */
    struct pod_machine machine; /* zeroed while the kubelet is down */
    /* With no network to tear down, containerd 2 can answer a stop before the sandbox's state
     * changes. This sandbox looks ready until the next call. */
    struct val *stopping;
    struct sim_call *calls;
    uint64_t wake_ms;
    bool gone, has_volumes;
};

enum sim_fault {
    SIM_KUBELET_BEFORE,
    SIM_KUBELET_AFTER,
    SIM_RUNTIME_BEFORE,
    SIM_RUNTIME_AFTER,
    SIM_N_FAULTS
};

struct simulation {
    struct arena *a;
    struct pod_host host;
    struct val *objects;
    struct sim_pod pods[SIM_PODS_MAX];
    size_t n_pods;
    bool down;
    bool is_unheard; /* no status reaches the API server */
    /* One program dies before or after the call with this number takes effect. 0: never. */
    unsigned fault_at, n_calls;
    enum sim_fault fault;
};

/* JSON with single quotes. */
struct val *sim_json(struct arena *a, const char *text);
/* The node of the recordings. */
struct pod_host sim_host(struct arena *a);
/* Play a scenario file. Returns the number of calls that it took. */
unsigned sim_play(const char *path, unsigned fault_at, enum sim_fault fault);

/* runtime.c */
uint64_t sim_duration_ms(const struct simulation *sim, const struct sim_pod *p,
                         const struct pod_action *action);
struct pod_outcome sim_perform(struct simulation *sim, struct sim_pod *p,
                               const struct pod_action *action);
/* End the containers whose time is over, or all with their sandboxes. Returns whether any did. */
bool sim_end_runs(struct simulation *sim, struct sim_pod *p, bool all);

#endif
