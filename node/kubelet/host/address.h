/* address.h - this host's own IP address and link.
 *
 * What        base/local_address.h chooses it for the default route. No name server is asked.
 * Callers     facts.c, report.c, the pod network, tools/pintle-kube.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_HOST_ADDRESS_H
#define NODE_KUBELET_HOST_ADDRESS_H

#include "base/ip.h"

/* This file lists the real name servers behind the local stub of systemd-resolved. */
#define HOST_RESOLVED_FILE "/run/systemd/resolve/resolv.conf"

/* An address under which other hosts reach this one, or else a bridge's, or else loopback. */
const char *host_address(struct arena *a, bool ipv6);
/* Returns the address that a node should use now, if it has used `address` so far. That is
 * `address` itself, unless the default route's interface lacks it and has another one of the same
 * family. */
const char *host_address_after(struct arena *a, const char *address);
/* The main address of each link in each family: not one that was added later, as a virtual IP is,
 * nor one on a loopback or dummy link. NULL-terminated; may be NULL. */
const char *const *host_main_addresses(struct arena *a);
/* The name of the interface that has an address; NULL when there is none. */
const char *host_interface_of(struct arena *a, const char *address);
/* Whether an interface has the address, and it is not an unstable IPv6 address, such as a temporary
 * one. */
bool host_has_stable_address(struct arena *a, const char *address);
/* Whether the address is on the interface of the default route. */
bool host_is_outward(struct arena *a, const char *address);
/* The address of the other family on the same interface; NULL when there is none. */
const char *host_address_beside(struct arena *a, const char *address);
/* Whether host_address finds more than the loopback address. A bridge's address does not count if
 * other hosts reach this one in the other family. */
bool host_is_connected(struct arena *a, bool ipv6);
/* The subnet in which an address of this host reaches others without a router. False if there is
 * no such address, or if its link has no neighbors, as that of a VPN. */
bool host_segment_of(struct arena *a, const char *address, struct cidr *out);

enum host_use_kind {
    HOST_USE_VITAL,  /* a subnet of the default route's interface, its router, or a name server */
    HOST_USE_SUBNET, /* a subnet of another interface */
    HOST_USE_OTHER,  /* a single address of another interface, or the target of an IPv4 route */
};

struct host_use {
    struct host_use *next;
    enum host_use_kind kind;
    struct cidr range;
    const char *text; /* as in "the router 10.0.0.1" */
};

/* The addresses that this host is known to need. Routes wider than /8 stand for a default route,
 * and are left out. */
const struct host_use *host_uses(struct arena *a);

/* End this process's TCP connections from an address that the host has lost. No packet can tell
 * their owners, who would wait for a timeout. */
void host_end_stranded_connections(struct arena *a);
/* The smaller MTU of the default route's interface and of that of `address`; 0 without either. */
int host_mtu(struct arena *a, const char *address);

#endif
