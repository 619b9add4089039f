/* runtime_repair.h - repairs what a power cut leaves of containerd's state, and detects image pulls
 * that have stalled.
 *
 * What        See cluster/README.md, "Power cuts and stalls", for what each step promises.
 * Callers     this folder, and main().
 * Thread      any; the calls block.
 */
#ifndef CLUSTER_RUNTIME_ACT_RUNTIME_REPAIR_H
#define CLUSTER_RUNTIME_ACT_RUNTIME_REPAIR_H

#include "cluster/runtime/act/runtime.h"

/* Call this before Pintle's containerd starts. If one of its databases is damaged, its whole state
 * is moved aside, so that it starts with an empty one. */
MUST_CHECK const char *runtime_repair(struct arena *a, struct logger *log);
/* The path of a state that was set aside; NULL if there is none. */
const char *runtime_damaged_state(struct arena *a);
/* Removes a stopped sandbox's cached CNI results if they are not valid JSON, as after a power cut.
 * The runtime could not tear the sandbox down otherwise. */
void runtime_drop_torn_results(struct arena *a, const char *sandbox_id);
/* Protects the sockets of shared shims. If a new pod cannot connect to its shim within 100 ms, as
 * on a busy host, containerd replaces the socket, and so loses its connection to the shim's other
 * pods. A mount point cannot be removed, so this bind-mounts each socket onto itself. Only the new
 * pod's attempt then fails. It needs Linux 5.8. */
void runtime_pin_sockets(struct arena *a);
/* Removes the sockets of shared shims that have exited. Those are left behind, and would eventually
 * use up the inodes of /run. */
void runtime_drop_dead_sockets(struct arena *a);

/* runtime_remove.c: whether neither Pintle's containerd nor any of its shims runs. */
bool runtime_is_idle(void);
/* runtime_layer.c: the hidden command RUNTIME_LAYER_COMMAND. Returns the exit status. */
int runtime_layer_main(void);
/* In runtime_silence.c. Returns for how long none of the outgoing connections of the containerd
 * `pid` has received data. Returns 0 if it has none, is unpacking a layer, or cannot be
 * examined. */
uint64_t runtime_silence_ms(struct arena *a, pid_t pid);

#endif
