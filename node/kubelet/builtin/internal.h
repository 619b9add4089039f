/* internal.h - what the files of this folder share.
 *
 * What        built_ins.c: watches and periodic tasks; folders.c: volumes; ports.c: the host's sockets.
 * Callers     node/kubelet/builtin and its tests.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_BUILTIN_INTERNAL_H
#define NODE_KUBELET_BUILTIN_INTERNAL_H

#include "api/kube/object/built_ins.h"
#include "api/task/periodic.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/builtin/built_ins.h"
#include "node/kubelet/cluster/follow.h"

/* The four background jobs. Each has a periodic task of its own, because removing a folder can take
 * long. */
enum chore_kind { CHORE_MAKE, CHORE_REMOVE, CHORE_SWEEP, CHORE_PORTS, N_CHORES };

struct chore {
    struct node_built_ins *all;
    struct periodic periodic;
    uint64_t pause_ms;
};

struct node_built_ins {
    struct kubelet *kubelet;
    const struct reserved_ports *reserved;
    char *directory; /* owned: where the volumes are, without a final slash; may be NULL */
    /* The watches are owned. `volumes` is NULL if there is no `directory`. */
    struct follower *node, *volumes, *services;
    struct chore chores[N_CHORES];
    struct dict holds; /* for each port that a load balancer wants, until when it counts as taken */

    struct kept_config kept;
    /* The number of kept folders of deleted volumes after the last sweep, and the number that was
     * last reported in the Node's annotation. */
    size_t n_kept, n_reported;
    uint64_t n_sweeps_begun, n_sweeps_ended;
    /* The loop's time up to which the kept folders have been aged (kept.h). A sweep adds one
     * KEPT_STEP_MS once that much has passed. While no folder is kept, each sweep sets it to now. */
    uint64_t counted_ms;
};

/* built_ins.c */
/* Returns this host's Node, or NULL while it is not registered. It is valid until the task
 * suspends. */
const struct val *built_ins_node(const struct node_built_ins *all);
/* Put a label or an annotation into a patch. A NULL value removes it. */
void built_ins_set(struct arena *a, struct val *patch, const char *map, const char *key,
                   const char *value);
/* End a pass: apply `patch` to the Node, unless that changes nothing. Returns the time until the
 * next pass, which is `pause_ms` if neither this nor the pass has failed. */
uint64_t built_ins_answer(struct chore *chore, struct task *task, struct arena *a,
                          const struct val *patch, bool failed, uint64_t pause_ms);

/* folders.c; the argument of a periodic task is its chore */
periodic_fn folders_make, folders_remove;
/* Return the path of a PersistentVolume's folder if the controller's annotation orders it to be
 * made, or removed, and the volume's name, provisioner and path are as expected. Otherwise they
 * return NULL. */
const char *folder_to_make(struct arena *a, const char *directory, const struct val *volume);
const char *folder_to_remove(struct arena *a, const char *directory, const struct val *volume);
/* The same for a volume that is bound to a claim and has no order, so that its folder has to be put
 * back if it was kept after a deletion. */
const char *folder_to_put_back(struct arena *a, const char *directory, const struct val *volume);
/* Make a volume's folder, which only its owner can enter, and in it the folder that pods mount. It
 * blocks. Returns NULL, or the error. */
const char *folder_make(struct arena *a, const char *path);

/* sweep.c */
periodic_fn sweep_run;
/* Suspend, for a limited time, until a new sweep has ended. `arg` is the node_built_ins. */
void sweep_await(void *arg, struct task *task);

/* ports.c */
periodic_fn ports_check;
/* Add "PROTOCOL/PORT" to the set `taken` for each socket in a table such as /proc/net/tcp that
 * waits for packets to one of the Node's `addresses`. False when it cannot be read. */
bool ports_read_table(struct arena *a, const char *path, const char *protocol,
                      const struct val *addresses, struct dict *taken);

#endif
