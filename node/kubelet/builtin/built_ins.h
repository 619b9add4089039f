/* built_ins.h - the node's part in local storage and in load balancers.
 *
 * What        Makes and removes the folders of volumes, and checks which ports of load balancers
 *             the host uses itself. It answers the controllers in annotations of its own Node,
 *             so it needs only a kubelet's rights.
 * Callers     the command `node`.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_BUILTIN_BUILT_INS_H
#define NODE_KUBELET_BUILTIN_BUILT_INS_H

#include "controllers/frame/reserved.h"
#include "node/kubelet/kubelet.h"

struct node_built_ins; /* opaque */

/* The settings for keeping the folders of deleted volumes for a while (kept.h). The paths are
 * borrowed until node_built_ins_destroy. */
struct kept_config {
    bool is_on;
    const char *directory; /* where the local volumes are, or were; may be NULL */
    /* The database file of a store on this host. If it exists, kept folders leave room on the disk
     * for its backups. */
    const char *store_file;
};

/* NULL, or why `storage_dir` cannot be used. Accepts NULL. */
MUST_CHECK const char *node_built_ins_check(const char *storage_dir);
/* Without `storage_dir` the node keeps no volumes. `reserved` is borrowed until the end. */
struct node_built_ins *node_built_ins_start(struct kubelet *k, const char *storage_dir,
                                            struct kept_config kept,
                                            const struct reserved_ports *reserved);
/* After the pool's tasks have returned, and before the kubelet's client ends. */
void node_built_ins_destroy(struct node_built_ins **built_ins);

#endif
