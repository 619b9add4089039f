/* loopback_relay.h - passes the host's TCP connections for 127.0.0.1 on to Services.
 *
 * What        The kernel cannot translate a loopback address to a pod's without route_localnet. So
 *             the proxy's rules hand such connections to one transparent socket (plan_loopback.c).
 *             The relay asks the proxy where each one has to go, connects there, and copies bytes.
 *             See node/README.md, "Node ports at localhost".
 * Callers     the node opens the socket, and its child `pod-dns` runs the relay without root.
 * Thread      the loop's.
 * Invariants  Both peers get a reset unless both have ended their streams in order, so that nobody
 *             takes a broken transfer for a whole one.
 */
#ifndef NODE_PROXY_LOOPBACK_RELAY_H
#define NODE_PROXY_LOOPBACK_RELAY_H

#include "controllers/client/client.h"

#define LOOPBACK_RELAY_CONNECTIONS_MAX 1024u /* further ones wait in the socket's backlog */

struct loopback_relay; /* opaque */

/* Open the socket at a free port. It needs CAP_NET_ADMIN. Returns the descriptor, or -1 with errno
 * set. */
int loopback_relay_listen(uint16_t *port);
/* Whether the descriptor is such a socket. */
bool loopback_relay_is_listener(int fd);

/* `listener` and `proxy`, which leads to service_proxy_answer, are borrowed until the stop. */
struct loopback_relay *loopback_relay_start(int listener, struct kube_client *proxy);
/* Resets the open connections. Accepts NULL. */
void loopback_relay_stop(struct loopback_relay **relay);

#endif
