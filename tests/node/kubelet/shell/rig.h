/* rig.h - a whole kubelet in this process, between a fake API server, runtime and plugins.
 *
 * What        The test turns the loop and skips its time; the wall clock is real. The kubelet's
 *             fixed paths are in a mount namespace of the test's own, where /var/lib, /var/log,
 *             /run and /sys begin empty.
 *             The node has four CPUs. PINTLE_TEST_LOG=1 shows the kubelet's log.
 * Callers     the tests of this folder. cmocka's state is the rig.
 * Thread      main.
 * Lifetime    Trees and texts live in the rig's arena until the test ends.
 */
#ifndef TESTS_NODE_KUBELET_SHELL_RIG_H
#define TESTS_NODE_KUBELET_SHELL_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/schema/gates.h"
#include "base/files.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/host/config.h"
#include "node/kubelet/kubelet.h"

#define RIG_ROOT "/var/lib/kubelet"
#define RIG_REGISTRY RIG_ROOT "/plugins_registry/"
#define RIG_RUNTIME "/run/runtime.sock"
#define GPU "example.com/gpu"
#define RIG_TICK_MS 250u
#define RIG_STARTS_MAX 32u /* of the kubelet in one test */

struct rig {
    struct arena *a;
    struct loop *loop;
    struct task_pool *pools[RIG_STARTS_MAX]; /* each lives as long as the loop */
    size_t n_starts;
    struct logger *log;
    struct metrics *metrics;
    struct kube_client client;
    struct node_config settings;
    struct kube_gates gates;
    struct kubelet kubelet;
    const char *subject; /* of the present case, for the message of a failure */
    bool keeps_cgroups;  /* their files outlast a tick; no pod can then be removed */
    bool runs, task_is_done;
    struct fake_api *api;
    struct fake *runtime;
    struct fake *fakes; /* all of them */
};

/* rig.c */
/* First in main. Ends the process as skipped where namespaces are not allowed. */
void rig_isolate(void);
/* The kubelet is not started yet. */
int rig_open(void **state);
int rig_close(void **state);
#define RIG_CASE(name) cmocka_unit_test_setup_teardown(name, rig_open, rig_close)

/* `config` is a KubeletConfiguration's fields, as in "maxPods: 2, port: 1"; it may be "". */
void rig_start(struct rig *r, const char *config);
void rig_stop(struct rig *r);
/* Do all that is ready, and then let one tick pass. */
void rig_tick(struct rig *r);
void rig_pass(struct rig *r, unsigned seconds);
/* Fail unless the condition comes true before so much simulated time has passed. */
#define RIG_AWAIT(r, seconds, condition)                                                           \
    for (unsigned ticks_ = 0; !(condition); ticks_++, rig_tick(r)) {                               \
        if (ticks_ >= (seconds)*1000u / RIG_TICK_MS) {                                             \
            fail_msg("%s: never true: %s", (r)->subject, #condition);                              \
        }                                                                                          \
    }
__attribute__((format(printf, 2, 3))) struct val *rig_yaml(struct rig *r, const char *fmt, ...);

/* A pod with one container. Its UID is its name. Each text is further fields, or "". */
void rig_add_pod(struct rig *r, const char *name, const char *spec, const char *container);
/* Begin its deletion. */
void rig_delete_pod(struct rig *r, const char *name);
/* As the API server has it; "gone" when it is deleted. */
bool rig_phase_is(struct rig *r, const char *name, const char *phase);
bool rig_has_event(struct rig *r, const char *text);
/* The value of the first series that begins so; 0 when there is none. It outlasts restarts. */
int64_t rig_metric(struct rig *r, const char *start);

/* fake_api.c: it has one namespace, and ignores selectors and preconditions. */
struct fake_api *fake_api_create(struct rig *r);
/* Create or replace an object. It gets its defaults. */
void api_put(struct rig *r, const struct kube_resource *resource, struct val *object);
void api_patch(struct rig *r, const struct kube_resource *resource, const char *name,
               const struct val *patch);
const struct val *api_get(struct rig *r, const struct kube_resource *resource, const char *name);
const struct val *api_list(struct rig *r, const struct kube_resource *resource);
void api_delete(struct rig *r, const struct kube_resource *resource, const char *name);
size_t api_count_watches(struct rig *r, const struct kube_resource *resource);
/* Answer as a server that does not know this resource; NULL ends that. */
void api_lack(struct rig *r, const struct kube_resource *resource);
/* Leave requests for this resource unanswered from now on. */
void api_ignore(struct rig *r, const struct kube_resource *resource);
/* From now on, answer with `code` to requests whose body contains `text`; NULL ends that. */
void api_refuse(struct rig *r, const char *text, int code);
bool api_has_unanswered(struct rig *r);
/* Fail the unanswered requests, and answer again. */
void api_mend(struct rig *r);

/* fake.c: a gRPC server that records its calls and misbehaves on demand. */
struct fake_method {
    const struct rpc_method *method; /* NULL ends a table */
    /* Fill the reply, and return a status code. NULL: the reply is empty. */
    uint32_t (*run)(struct fake *f, const struct val *request, struct val *reply);
    bool streams; /* the call stays open after its reply */
};

enum fault_kind {
    FAULT_FAILS,       /* with the code Internal */
    FAULT_STALLS,      /* before it acts */
    FAULT_LOSES_REPLY, /* it acts, and then stalls */
};

struct fake {
    struct fake *next;
    struct rig *rig;
    const char *path;
    struct val *state;       /* a map; it outlasts fake_stop */
    struct val *calls;       /* requests by the last word of their method, oldest first */
    struct fake_server *own; /* private */
};

struct fake *fake_create(struct rig *r, const char *path, const struct fake_method *methods);
/* End as a crash does, but remove the socket. */
void fake_stop(struct fake *f);
void fake_start(struct fake *f);
/* From now on, calls of `method` misbehave if the JSON of their request contains `about`. */
void fake_break(struct fake *f, const char *method, const char *about, enum fault_kind kind);
/* Behave again, and finish the stalled calls whose clients still wait. */
void fake_mend(struct fake *f);
/* Three ways to end a stalled call. Each leaves the fake and the kubelet running and sound. */
void fake_answer_late(struct fake *f);
void fake_restart(struct fake *f);
void fake_restart_client(struct fake *f);
/* Act on the last request of `method` once more, as a server does whose client has given up. */
void fake_replay(struct fake *f, const char *method);
size_t fake_count(const struct fake *f, const char *method, const char *about);
/* The stalled calls whose clients still wait. */
size_t fake_count_stalled(const struct fake *f);

/* fake_runtime.c: as containerd, it refuses a second sandbox or container of one name.
 * In its state, "tags" has the ids of images by name, and "images" is its answer to ListImages. */
struct fake *fake_runtime_create(struct rig *r);
/* A pod's "sandboxes" or "containers". Each has its "config". */
const struct val *runtime_items(struct rig *r, const char *list, const char *pod);
/* The pod's container that runs; NULL when there is none. */
struct val *runtime_running(struct rig *r, const char *pod);
void runtime_end_container(struct rig *r, const char *pod);

/* fake_plugins.c: each has its socket in the registry. */
/* Its state has the sets "staged" and "published". A call out of CSI's order aborts the test.
 * "node_info" in its state replaces its answer to NodeGetInfo. */
struct fake *fake_csi_driver(struct rig *r, const char *name);
/* It has one device, and gives a container the variable DEVICE. */
struct fake *fake_device_plugin(struct rig *r, const char *resource);
/* Its state has the set "prepared". */
struct fake *fake_dra_driver(struct rig *r, const char *name);

#endif
