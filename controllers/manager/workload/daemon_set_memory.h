/* daemon_set_memory.h - which nodes a DaemonSet's next sync has to look at.
 *
 * What        A node is *settled* when it needs no pod and has none, or has exactly one that is
 *             up to date and available. A sync skips settled nodes, and only adds their number to
 *             its counts. A change of the node, of a pod on it, or of the set unsettles it.
 * Callers     daemon_set.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_DAEMON_SET_MEMORY_H
#define CONTROLLERS_MANAGER_WORKLOAD_DAEMON_SET_MEMORY_H

#include "controllers/frame/controller.h"

/* The controller's state. */
struct daemon_state {
    struct dict failures; /* daemon_set.c's records of failed pods, for the back-off */
    struct dict memories; /* records of struct daemon_memory, by the UID of a set */
};

struct daemon_memory {
    int64_t generation;
    char *revision;      /* owned: the label of the set's latest revision; NULL: none was noted */
    struct dict nodes;   /* the set of the names of the unsettled nodes */
    struct dict pods;    /* the set's cached pods that are not in `settled`, by UID */
    struct dict settled; /* its other pods, by the name of their node */
};

/* Find or make the memory of a DaemonSet. All nodes count as unsettled if the memory is new, or if
 * the set's generation has changed. */
struct daemon_memory *daemon_memory_for(struct sync *s, struct dict *memories,
                                        const struct val *set);
void daemon_memory_forget(struct dict *memories, const struct val *set);
void daemon_memories_clear(struct dict *memories);

/* For `changed` functions. */
void daemon_memories_note_node(struct dict *memories, const char *name);
void daemon_memories_note_pod(struct dict *memories, const struct val *before,
                              const struct val *after);

struct objects daemon_memory_pods(struct arena *a, const struct daemon_memory *memory);
/* Mark a node as settled, with its one pod. `pod` is NULL for a node that needs none. */
void daemon_memory_settle(struct daemon_memory *memory, const char *node, const struct val *pod);

#endif
