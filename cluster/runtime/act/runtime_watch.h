/* runtime_watch.h - warns of pods and settings that are meant for another container runtime than
 * the one that the node uses.
 *
 * What        It repeats the checks `runtime-mounts` and `runtime-settings` every few seconds. The
 *             warnings go to the Node, where `status` finds them, and each pod gets an event.
 * Callers     node_checks.c.
 * Thread      the loop's.
 * Lifetime    The struct has to live until the pool's tasks have returned.
 */
#ifndef CLUSTER_RUNTIME_ACT_RUNTIME_WATCH_H
#define CLUSTER_RUNTIME_ACT_RUNTIME_WATCH_H

#include "node/kubelet/cluster/problem.h"

/* All fields are private. */
struct runtime_watch {
    struct kubelet *kubelet;
    const char *const *skipped;
    char *told;      /* owned: the UIDs of the pods that have had their event; may be NULL */
    bool has_warned; /* the last pass found something to warn of */
    struct node_problem warning;
    struct periodic periodic;
};

/* `skipped` has names of checks. It is borrowed, and may be NULL. */
void runtime_watch_start(struct runtime_watch *watch, struct kubelet *k,
                         const char *const *skipped);
void runtime_watch_deinit(struct runtime_watch *watch);

#endif
