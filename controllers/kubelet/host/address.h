/* address.h - this host's own IP address and link.
 *
 * What        Chosen from the interface of the default route. No name server is asked.
 *             A temporary or deprecated IPv6 address is never chosen.
 * Callers     facts.c, report.c, the pod network, tools/pintle-kube.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_KUBELET_HOST_ADDRESS_H
#define CONTROLLERS_KUBELET_HOST_ADDRESS_H

#include "base/ip.h"

/* An address under which other hosts reach this one, or else the loopback address. */
const char *host_address(struct arena *a, bool ipv6);
/* `address` while the default route's interface has it or no other, and while there is no such
 * route. Else that interface's address of the same family. */
const char *host_address_after(struct arena *a, const char *address);
/* The name of the interface that has an address; NULL when there is none. */
const char *host_interface_of(struct arena *a, const char *address);
/* The address of the other family on the same interface; NULL when there is none. */
const char *host_address_beside(struct arena *a, const char *address);
/* Whether host_address finds more than the loopback address. */
bool host_is_connected(struct arena *a, bool ipv6);
/* The subnet in which an address of this host reaches others without a router. False if there is
 * no such address, or if its link has no neighbors, as that of a VPN. */
bool host_segment_of(struct arena *a, const char *address, struct cidr *out);
/* End this process's TCP connections from an address that the host has lost. No packet can tell
 * their owners, who would wait for a timeout. */
void host_end_stranded_connections(struct arena *a);
/* The smaller MTU of the default route's interface and of that of `address`; 0 without either. */
int host_mtu(struct arena *a, const char *address);

#endif
