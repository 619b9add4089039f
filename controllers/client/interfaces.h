/* interfaces.h - the addresses of this host.
 *
 * What        A fresh list from the kernel, without link-local addresses.
 * Callers     node/proxy, node/dns.
 * Thread      any.
 */
#ifndef CONTROLLERS_CLIENT_INTERFACES_H
#define CONTROLLERS_CLIENT_INTERFACES_H

#include <sys/socket.h>

#include "api/kube/object/val.h"
#include "base/ip.h"

#define INTERFACES_UNKNOWN "cannot list this host's addresses"

/* A list of strings: the addresses of one interface, or with NULL all but the loopback ones.
 * Returns NULL if the kernel cannot be asked, as when the process has no descriptor left. */
struct val *interface_addresses(struct arena *a, const char *name);
/* The address of an AF_INET or AF_INET6 socket. A mapped IPv4 address counts as IPv4. */
struct ip ip_of_socket_address(const struct sockaddr *address);

#endif
