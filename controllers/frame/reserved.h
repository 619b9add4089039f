/* reserved.h - the addresses and ports that belong to hosts, and so to no Service or pod.
 *
 * What        The one decision for everything that translates a destination: cluster IPs, node ports,
 *             external IPs, load balancers and host ports. See node/README.md, "Reserved ports".
 * Callers     cluster/system/reservations.c plans; the service proxy, the host ports and the
 *             built-in load balancer ask.
 * Thread      the arena's owner. These functions make no system call of their own.
 */
#ifndef CONTROLLERS_FRAME_RESERVED_H
#define CONTROLLERS_FRAME_RESERVED_H

#include "base/ip.h"

#define RESERVED_HOLD_MS 60000u /* after a program has closed its port, as it may be restarting */

enum reserved_scope {
    RESERVED_HERE,      /* an address of this host */
    RESERVED_ELSEWHERE, /* another address */
    RESERVED_OWN_CALLS, /* only for this host's own connections; a Service may serve all others */
};

struct reserved_port {
    const struct reserved_port *next;
    struct ip address;
    const char *protocol; /* "TCP", "UDP" or "SCTP" */
    uint16_t port;
    const char *owner; /* for messages: "the API server" */
    enum reserved_scope scope;
    uint64_t until_ms; /* 0: it does not depend on a socket */
};

/* In these lists, an address of length 0 stands for each of `addresses` and the loopback ones. */
struct reserved_facts {
    /* Those by which others know the host. A virtual IP that it holds at present is not one. */
    const char *const *addresses;
    bool is_server;
    const struct reserved_port *needed;       /* whether or not a socket is open */
    const struct reserved_port *if_listening; /* beyond the usual ports */
    const struct reserved_port *sockets;      /* the host's TCP listeners, as they are bound */
    uint64_t now_ms;
};

struct reserved_ports {
    const struct reserved_port *first;
    uint64_t version;              /* equal for equal reservations */
    void (*refresh)(void *keeper); /* plans again without suspending; NULL if the list is fixed */
    void *keeper;
    /* The TCP ports at which any program has listened for 127.0.0.1 within RESERVED_HOLD_MS. They are
     * kept only from the service proxy's relay, and do not count for `version`. */
    const struct reserved_port *at_localhost;
};

/* Have the keeper look at the host now, so that a new rule cannot take a port that was opened since
 * its last poll. This ends the life of the earlier entries. `ports` may be NULL. */
void reserved_refresh(const struct reserved_ports *ports);

/* Put a copy of `port` in front of `*list`. Its texts are shared. */
void reserved_add(struct arena *a, const struct reserved_port **list, struct reserved_port port);
/* The reservations that follow `before`. They share nothing with the arguments. */
struct reserved_ports reserved_plan(struct arena *a, const struct reserved_facts *facts,
                                    struct reserved_ports before);

/* Whether a translation of `address` and a port would take this reservation. An unspecified
 * address stands for all of this host's in that family. */
bool reserved_is_taken_by(const struct reserved_port *reserved, const struct ip *address,
                          const char *protocol, int64_t port);
/* The first reservation for which that holds, or NULL. `ports` may be NULL. */
const struct reserved_port *reserved_find(const struct reserved_ports *ports,
                                          const struct ip *address, const char *protocol,
                                          int64_t port);
/* Whether some host may use the port: it is a usual one, or this host has it. `ports` may be NULL. */
bool reserved_is_likely(const struct reserved_ports *ports, const char *protocol, int64_t port);

/* "TCP/22", as in flags and conditions. */
bool reserved_parse(const char *text, struct reserved_port *out);
/* Add the ports in the text of an sshd_config to `*list`. */
void reserved_add_ssh(struct arena *a, const struct reserved_port **list, const char *config);

#endif
