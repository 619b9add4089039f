/* sockets.h - the sockets of this host that wait for packets.
 *
 * What        The kernel's tables are read, because a trial bind could take the port from a starting
 *             program.
 * Callers     builtin/ports.c, cluster/system/reservations.c.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_HOST_SOCKETS_H
#define NODE_KUBELET_HOST_SOCKETS_H

#include "controllers/frame/reserved.h"

/* Prepend the listening sockets in a kernel table such as /proc/net/tcp to `*list`. `protocol` is
 * "TCP" or "UDP". Returns false when the table cannot be read. */
bool host_read_sockets(struct arena *a, const char *path, const char *protocol,
                       const struct reserved_port **list);

#endif
