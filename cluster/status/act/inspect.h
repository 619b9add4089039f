/* inspect.h - gather the facts for cluster/status/diagnose.h.
 *
 * What        Each server is asked directly, so that a server's state never rests on another's
 *             word. They are asked concurrently, so all silent ones together cost one timeout.
 *             Nothing in the cluster is changed.
 * Callers     the command `status`.
 * Thread      the main task.
 */
#ifndef CLUSTER_STATUS_ACT_INSPECT_H
#define CLUSTER_STATUS_ACT_INSPECT_H

#include "cluster/host/act/host.h"
#include "cluster/status/diagnose.h"
#include "controllers/client/client.h"

/* Fills `facts`, which the caller has zeroed except for `gone`. Most problems become facts. It
 * fails only if the data directory cannot be entered, or belongs to no cluster. */
MUST_CHECK const char *host_inspect(struct arena *a, const struct host *host,
                                    struct cluster_facts *facts);
/* Try a write in the data directory, the store, and the folders of the node and its runtime. A
 * write that says nothing about its disk is added to *unchecked. */
struct disk_failure inspect_disks(struct arena *a, const struct host *host,
                                  const char *const **unchecked);
/* Lists the volumes of the built-in local storage on `node`, or on all nodes if it is NULL. The
 * fields that depend on the Node, such as `lacks_node`, are meaningless in the result. The list is
 * empty if no server answers. */
const struct volume_facts *inspect_volumes(struct arena *a, const struct host *host,
                                           const char *node);

struct inspection {
    struct arena *arena;
    const struct host *host;
    struct cluster_facts *facts;
    struct val *flags; /* those saved in flags.yaml */
    struct kube_client client;
};

/* These functions query the server that diagnose_serving has chosen. On a worker, objects that its
 * credentials may not list are treated as absent. After any other failure, inspect_get notes the
 * path as not checked. */
struct api_reply inspect_get(struct inspection *in, const char *path);
void inspect_dns(struct inspection *in, const struct cluster_record *record);
void inspect_nodes(struct inspection *in, const struct server_report *serving);
void inspect_services(struct inspection *in, const struct cluster_record *record);
void inspect_apis(struct inspection *in);

#endif
