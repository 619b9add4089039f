/* own_address.h - does a peer URL lead to this process?
 *
 * What        Decides from --listen-peer-urls and this host's addresses. It resolves no name and
 *             sends nothing, so a name, a NAT and a load balancer give "not known".
 * Callers     tools/pintle/heal/ownership.c, claim_watch.c, preflight/listeners.c.
 * Thread      any.
 */
#ifndef TOOLS_PINTLE_HEAL_OWN_ADDRESS_H
#define TOOLS_PINTLE_HEAL_OWN_ADDRESS_H

#include <stdbool.h>

/* Try to bind a socket to `host`, which is an IP address or "localhost", and close it again without
 * listening. Returns errno, or 0 on success. */
int own_address_kernel_error(const char *host, const char *port);
/* The same, but it also fails for an address that this host lacks. The kernel binds such an address
 * on a host with ip_nonlocal_bind, which keepalived's users often set. */
int own_address_bind_error(const char *host, const char *port);
/* Returns a socket that listens at `url` and is closed by exec, or -1. As in the server, a wildcard
 * address stands for both IPv4 and IPv6. */
int own_address_listen(const char *url);
/* A command that executes the server names such a socket in this variable. The server closes it just
 * before it listens itself. */
#define OWN_ADDRESS_CLAIM "PINTLE_CLAIM_FD"
void own_address_end_claim(void);
/* Whether one of `urls` is known to lead to a listener on one of the URLs in `listen`. Both lists
 * end with NULL. If this process is not `listening` yet, the port must also be free, because
 * otherwise the URL leads to another process. */
bool own_address_among(char *const *urls, char *const *listen, bool listening);

#endif
