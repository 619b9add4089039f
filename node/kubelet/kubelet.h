/* kubelet.h - the parts of one node agent.
 *
 * What        Every part gets this struct and finds the others through it. See README.md.
 * Callers     everything in node/kubelet except the pure pod/, and tools/pintle-kube.
 * Thread      the loop's.
 * Lifetime    Shutdown stops the parts, the channels and the task pool, waits until every task has
 *             returned, and then destroys the parts. Containers keep running.
 */
#ifndef NODE_KUBELET_KUBELET_H
#define NODE_KUBELET_KUBELET_H

#include "controllers/client/client.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/probe/verdict.h"

struct kubelet {
    /* Borrowed from the program. */
    struct loop *loop;
    struct task_pool *tasks;
    struct logger *log;
    struct metrics *metrics;
    struct kube_client *client; /* NULL: no API server, only static pods */
    const struct node_config *settings;
    struct probe_runner probes;

    /* Owned. */
    struct rpc_channel *runtime; /* CRI's RuntimeService */
    struct rpc_channel *images;  /* CRI's ImageService */
    struct node_facts *facts;
    struct node_events *events;
    struct node_objects *objects;
    struct node_plugins *plugins;
    struct node_volumes *volumes;
    struct node_devices *devices;
    struct node_cpus *cpus; /* NULL without the static CPU policy */
    struct node_cgroups *cgroups;
    struct node_report *report;
    struct node_housekeeping *housekeeping;
    struct node_pods *pods;
    struct rpc_server *pods_api; /* NULL if its socket cannot be made */

    struct task_lock *locks;       /* the queue of task_lock_acquire */
    struct node_problem *problems; /* the list of all node_problems that were started */
};

/* The caller zeroes `k` and sets the borrowed fields. `a` lives as long as the kubelet.
 * Both return NULL, or why the kubelet cannot run. */
MUST_CHECK const char *kubelet_init(struct kubelet *k, struct arena *a);
/* Wait for the runtime, unless *stopping is set, and start all parts. `a` is scratch. */
MUST_CHECK const char *kubelet_start(struct kubelet *k, struct task *task, struct arena *a,
                                     const bool *stopping);
void kubelet_stop(struct kubelet *k);
/* After kubelet_stop: close the sockets, whose clients could start further tasks. */
void kubelet_close(struct kubelet *k, struct task *task);
/* Call it after every task has returned, and while the loop still runs. */
void kubelet_deinit(struct kubelet *k);

/* Wall-clock time. */
static inline int64_t kubelet_now_us(void)
{
    return (int64_t)(clock_wall_ns(clock_real()) / 1000u);
}

#endif
