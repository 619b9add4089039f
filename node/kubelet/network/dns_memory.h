/* dns_memory.h - what the node's DNS keeps for a start at which the servers are down.
 *
 * What        Small JSON files in the kubelet's folder. One of another cluster counts as absent.
 * Callers     name_rules.c, cluster/system/dns_custom.c, and the node's cleanup.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_NETWORK_DNS_MEMORY_H
#define NODE_KUBELET_NETWORK_DNS_MEMORY_H

#include "node/kubelet/kubelet.h"

#define DNS_MEMORY_ADDRESSES "pintle-dns-addresses.json"
#define DNS_MEMORY_CUSTOM "pintle-dns-custom.json"

/* Load the saved file `name`. The caller releases the result with free(). It is NULL when there is
 * no such file. */
struct val *dns_memory_load(const struct kubelet *k, const char *name);
/* Save `content` in the file `name`, or remove the file if `content` is empty. It suspends. A
 * failure is logged. */
void dns_memory_save(const struct kubelet *k, struct task *task, struct arena *a, const char *name,
                     const struct val *content);
void dns_memory_remove(const struct kubelet *k, struct arena *a);

#endif
