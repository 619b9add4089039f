/* node_index.h - the keys of the pods on each node.
 *
 * What        Spares each kubelet's list a scan of all pods. It is built at its first use.
 * Callers     pages.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_STORAGE_NODE_INDEX_H
#define API_KUBE_STORAGE_NODE_INDEX_H

#include "api/kube/storage/storage_internal.h"

/* A sorted list of "namespace/name" that includes every pod that was on `node` at `revision`.
 * NULL when the index does not reach back that far, or cannot be brought up to it. Suspends. */
struct val *node_index_find(const struct storage_call *call, const char *node, int64_t revision);
void node_index_destroy(struct node_index **index);

#endif
