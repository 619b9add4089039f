/* inspect.h - gather the facts for controllers/hosts/diagnose.h.
 *
 * What        Each server is asked for itself, so none can vouch for another. They are asked side by
 *             side, so silent ones cost one timeout together. Nothing in the cluster is changed.
 * Callers     the command `status`.
 * Thread      the main task.
 */
#ifndef TOOLS_LIB_HOST_INSPECT_H
#define TOOLS_LIB_HOST_INSPECT_H

#include "controllers/client/client.h"
#include "controllers/hosts/diagnose.h"
#include "tools/lib/host/host.h"

/* `facts` is zeroed, but for `gone`. It fails only if the data directory cannot be read, or belongs
 * to no cluster. */
MUST_CHECK const char *host_inspect(struct arena *a, const struct host *host,
                                    struct cluster_facts *facts);
/* The local volumes of `node`, or with NULL all, but not what they lack. None without an answer. */
const struct volume_facts *inspect_volumes(struct arena *a, const struct host *host,
                                           const char *node);

/* inspect_dns.c: add whether the Service kube-dns has endpoints. */
void inspect_dns(struct arena *a, struct task *task, struct kube_client *client,
                 const struct server_probe *serving, struct cluster_facts *facts);
/* inspect_nodes.c: add the nodes as the server of `serving` lists them. */
void inspect_nodes(struct arena *a, struct task *task, struct kube_client *client,
                   const struct server_probe *serving, struct cluster_facts *facts);
/* inspect_services.c: add facts->services in the same way. */
void inspect_services(struct arena *a, const struct host *host, struct kube_client *client,
                      const struct server_probe *serving, struct cluster_facts *facts);
/* inspect_apis.c: the same for aggregated APIs. A worker may not list them, and finds none. */
void inspect_apis(struct arena *a, struct task *task, struct kube_client *client,
                  const struct server_probe *serving, struct cluster_facts *facts);

#endif
