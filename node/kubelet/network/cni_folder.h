/* cni_folder.h - the runtime's CNI folder, which Pintle shares with add-ons.
 *
 * What        It follows the folder, and compares the active file with the runtime's plugins.
 *             While the pod network is on, it keeps Pintle's fields in Pintle's file. While it is
 *             off, it removes that file and the leases as soon as no sandbox needs them.
 * Callers     pod_network.c.
 * Thread      the loop's. A function that returns an error returns NULL on success.
 * Invariants  No file of another program is changed.
 */
#ifndef NODE_KUBELET_NETWORK_CNI_FOLDER_H
#define NODE_KUBELET_NETWORK_CNI_FOLDER_H

#include "node/kubelet/network/pod_network.h"

struct cni_folder; /* opaque */

/* `config` and `k` are borrowed until cni_folder_destroy. `changed` is called when the error
 * changes, and when cni_folder_write has work. */
struct cni_folder *cni_folder_start(const struct pod_network_config *config, struct kubelet *k,
                                    void (*changed)(void *arg), void *arg);
/* Call it after the pool's tasks have returned. */
void cni_folder_destroy(struct cni_folder **folder);
/* NULL, or why pods may have no network. It is valid until the caller suspends. */
const char *cni_folder_error(const struct cni_folder *folder);
/* Give Pintle's file a list of the Node's ranges and the pods' MTU. It may suspend. */
MUST_CHECK const char *cni_folder_write(struct cni_folder *folder, struct task *task,
                                        struct arena *a, const struct val *ranges, int mtu);
/* Remove Pintle's CNI file and the address leases of its IPAM plugin. Call it after the last pod
 * has ended. */
void cni_folder_remove(const struct pod_network_config *config, struct kubelet *k,
                       struct task *task, struct arena *a);

#endif
