/* runtime_repair.h - keep power cuts and silent registries from doing lasting harm to containerd.
 *
 * What        See docs/decisions/0068-runtime.md for what each step promises.
 * Callers     this folder, and main().
 * Thread      any; the calls block.
 */
#ifndef CLUSTER_SYSTEM_RUNTIME_REPAIR_H
#define CLUSTER_SYSTEM_RUNTIME_REPAIR_H

#include "cluster/system/runtime.h"

/* Before Pintle's containerd starts. If a database is damaged, its whole state is set aside. */
MUST_CHECK const char *runtime_repair(struct arena *a, struct logger *log);
/* The path of a state that was set aside; NULL if there is none. */
const char *runtime_damaged_state(struct arena *a);
/* Remove the stopped sandbox's cached CNI results that are no JSON. */
void runtime_drop_torn_results(struct arena *a, const char *sandbox_id);
/* If a new pod cannot connect to its shim within 100 ms, as on a busy host, containerd replaces the
 * socket, and so loses the way to the other pods. A mount point cannot be removed, so this mounts
 * each socket on itself. Only the new pod's attempt then fails. It needs Linux 5.8. */
void runtime_pin_sockets(struct arena *a);
/* A shared shim leaves its socket behind, and in the end those would use up the inodes of /run. */
void runtime_drop_dead_sockets(struct arena *a);

/* runtime_remove.c: whether neither Pintle's containerd nor any of its shims runs. */
bool runtime_is_idle(void);
/* runtime_layer.c: the hidden command RUNTIME_LAYER_COMMAND. Returns the exit status. */
int runtime_layer_main(void);
/* runtime_silence.c: for how long all the connections that a containerd has opened have been
 * silent. 0 if it has none, is unpacking, or cannot be examined. */
uint64_t runtime_silence_ms(struct arena *a, pid_t pid);

#endif
