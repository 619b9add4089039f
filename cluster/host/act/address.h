/* address.h - the one address that a host's store, API and node have.
 *
 * What        The first of these: an address that a flag fixes; the one that the record lists or
 *             the host has used before, while it has it; that of the default route's interface.
 * Callers     this folder, and the commands `server` and `node`.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_ACT_ADDRESS_H
#define CLUSTER_HOST_ACT_ADDRESS_H

#include "cluster/host/act/host.h"

/* `ipv6` counts only if no flag fixes the address. It changes no file. */
const char *host_own_address(struct arena *a, const struct host *host, bool ipv6);
/* The same for a process that runs with `address`. It stays while there is no better one. */
const char *host_own_address_after(struct arena *a, const struct host *host, const char *address);
/* For --node-ip: the first fixed address that an interface has. NULL: the node chooses as above. */
const char *host_fixed_node_address(struct arena *a, const struct host *host);
/* Remember that the host uses `address`, unless that is only a stopgap without a default route. */
void host_keep_address(struct arena *a, const struct host *host, const char *address);

#endif
