/* world.h - a whole cluster in one thread, with simulated time.
 *
 * What        Managers run against a model of the API server, which has the real defaults,
 *             validation and patches. Simulated kubelets run the pods.
 *
 *               struct world *w = WORLD_OF(&deployment_controller, &replica_set_controller);
 *               world_add_node(w, "n1", "");
 *               world_put(w, "{kind: Deployment, metadata: {name: web}, spec: ...}");
 *               world_advance(w, 600);
 *               assert_int_equal(world_list(w, "pods", "app=web").n, 3);
 *               world_destroy(&w);
 *
 * Callers     tests of controllers, and tests/controllers/sim.
 * Thread      one.
 * Names       A path is "pods/web-0" (in the namespace "default"), "pods/other/web-0" or
 *             "nodes/n1". A subresource follows a colon: "pods/web-0:status".
 * Invariants  Controllers and kubelets run only in world_advance. Results live as long as the
 *             world. A refused change ends the test program with the server's message.
 *             PINTLE_WORLD_TRACE=1 prints each request.
 */
#ifndef TESTS_CONTROLLERS_WORLD_H
#define TESTS_CONTROLLERS_WORLD_H

#include "controllers/manager/all.h"

#define WORLD_START_S INT64_C(1767225600) /* Thursday 2026-01-01T00:00:00Z */

struct world; /* opaque */

struct world_options {
    struct controller_settings settings; /* starts with the defaults of the flags */
    bool binds_pods;                     /* true: stand in for the scheduler, if there are nodes */
    bool adds_tolerations;               /* true: a pod tolerates a failed node for 300 s */
    int64_t pod_start_s, pod_stop_s;     /* 1 and 1: what a kubelet takes */
    int64_t heartbeat_s;                 /* 10; Leases are renewed only if a manager reads them */
};

/* `controllers` ends with NULL. The namespaces default, kube-system, kube-public and
 * kube-node-lease exist. An object may be in a namespace that does not. */
struct world *world_create(const struct controller *const *controllers, uint64_t seed);
#define WORLD_OF(...) world_create((const struct controller *const[]){__VA_ARGS__, NULL}, 1)
void world_destroy(struct world **world);
/* The manager starts in the first world_advance. Change its settings before that. */
struct world_options *world_options(struct world *w);
struct arena *world_arena(struct world *w);

/* Run all that is due up to and at the new time. Controllers and requests take no time. */
void world_advance(struct world *w, int64_t seconds);
int64_t world_now_s(const struct world *w);
/* End the manager and let `down_s` pass. The next world_advance starts a new one. */
void world_restart(struct world *w, int64_t down_s);

/* Create each YAML document and return the last. apiVersion and the namespace "default" are
 * optional, and so are the containers of a Pod. A given uid, creationTimestamp or status is kept. */
const struct val *world_put(struct world *w, const char *yaml_fmt, ...) PRINTF_LIKE(2, 3);
/* A strategic merge patch. */
const struct val *world_patch(struct world *w, const char *path, const char *yaml_fmt, ...)
    PRINTF_LIKE(3, 4);
/* `options` is "" or DeleteOptions in YAML. */
void world_delete(struct world *w, const char *path, const char *options);
/* Any request, with a body in YAML. Returns the HTTP code. */
int world_try(struct world *w, const char *method, const char *path, const char *yaml);

const struct val *world_get(struct world *w, const char *path); /* NULL when absent */
/* Of all namespaces, sorted by name. `labels` is "" or a selector. */
struct objects world_list(struct world *w, const char *plural, const char *labels);
/* The values at `field` of these objects, joined by spaces; "-" stands for an absent one. */
const char *world_column(struct world *w, const char *plural, const char *labels,
                         const char *field);
const char *world_path(struct world *w, const struct val *object);
/* The message of the latest event with this reason; "" when there is none. */
const char *world_event(struct world *w, const char *reason);
/* Requests of controllers so far. `what` is "pods" or "pods:status". A method of "" matches any,
 * and a `what` of "" all but events. */
size_t world_count(const struct world *w, const char *method, const char *what);
/* The requests that are under way, and those that their syncs have planned to follow them. */
size_t world_count_planned(const struct world *w);

/* Answer the next `n` such requests of controllers with `code` and the message "injected".
 * With ACTION_UNANSWERED the request takes effect. A later call replaces this one. */
void world_fail(struct world *w, const char *method, const char *what, int code, size_t n);
/* A webhook or a policy in the way of some requests of controllers. */
struct world_obstacle {
    const char *method, *plural; /* a NULL method matches nothing */
    const char *text;            /* optional: a part of the URL or of the body */
    int code;                    /* of the refusal; 0: none */
    int64_t delay_s;
};
/* It lasts until a later call replaces it. The strings are borrowed until then. */
void world_obstruct(struct world *w, struct world_obstacle obstacle);
/* Answer each request whose URL starts with `prefix`, such as those for metrics. */
void world_answer(struct world *w, const char *prefix, int code, const char *yaml_fmt, ...)
    PRINTF_LIKE(4, 5);
/* Keep the changes of a resource from the controllers' cache, or let them through again. */
void world_hold(struct world *w, const char *plural, bool held);

/* A Ready node with 8 CPUs, 32Gi and a kubelet. `zone` may be "". A Node from world_put has no
 * kubelet. The image of a pod's first container tells the kubelet what happens:
 *   "exit-3-after-20"  it ends with code 3 after 20 s
 *   "unready"          it runs, and never becomes ready
 *   any other          it runs and is ready; a deletion ends it with code 137 */
void world_add_node(struct world *w, const char *name, const char *zone);
/* A kubelet that is down sends nothing. */
void world_set_node_up(struct world *w, const char *name, bool up);

#endif
