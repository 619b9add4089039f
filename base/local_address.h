/* local_address.h - this host's IP addresses, and the choice of the one that it gives to others.
 *
 * What        A *candidate* is an address that lasts, and that other hosts may reach. Loopback,
 *             link-local and unstable addresses are none. Nor are those of the links that container
 *             runtimes and hypervisors make, unless the route in question uses that link.
 * Callers     `pintle up`, pintlectl, the kubelet and `pintle-kube up`.
 * Thread      the arena's owner.
 * Invariants  No function sends a packet or asks a name server.
 */
#ifndef BASE_LOCAL_ADDRESS_H
#define BASE_LOCAL_ADDRESS_H

#include "base/ip.h"

struct local_address {
    struct local_address *next;
    struct cidr subnet; /* with the address itself */
    const char *link;
    unsigned link_flags; /* IFF_* */
    bool is_unstable;    /* temporary, deprecated, or a duplicate */
};

/* What is known of the way to the other hosts. Each field may be zero. */
struct local_route {
    const char *link; /* NULL: the link that has `source` */
    struct ip source; /* the address that the kernel would send from */
    uint8_t ip_len;   /* 4 or 16 admits only that family */
};

/* The addresses of the links that are up, in the kernel's order. After a failure there are none. */
const struct local_address *local_address_list(struct arena *a);
/* The address from which the kernel would send to `destination`; of length 0 without a route. */
struct ip local_address_source(const struct ip *destination);
/* Whether `text` is an IP address that this host lacks. A name or a wildcard never is. It is false
 * if the kernel cannot be asked, as when the process has no descriptor left. */
bool local_address_is_missing(const char *text);

/* The next two functions are pure. `all` is in the kernel's order. */

/* The best candidate, or NULL. */
const struct local_address *local_address_choose(const struct local_address *all,
                                                 struct local_route route);
/* The candidates besides `chosen`, as in "192.0.2.1 on eth1, 2001:db8::1 on eth1", or "".
 * If there is no candidate at all, it names the addresses that were skipped. */
const char *local_address_others(struct arena *a, const struct local_address *all, uint8_t ip_len,
                                 const char *chosen);

#endif
