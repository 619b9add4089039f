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

/* A port stays reserved for this long after its program has closed it, because the program may be
 * restarting. */
#define RESERVED_HOLD_MS 60000u

enum reserved_scope {
    RESERVED_HERE,      /* an address of this host */
    RESERVED_ELSEWHERE, /* another address */
    /* The port is reserved only for connections that this host makes itself. A Service may serve it
     * to all other clients. */
    RESERVED_OWN_CALLS,
};

struct reserved_port {
    const struct reserved_port *next;
    struct ip address;
    const char *protocol; /* "TCP", "UDP" or "SCTP" */
    uint16_t port;
    const char *owner; /* for messages: "the API server" */
    enum reserved_scope scope;
    uint64_t until_ms; /* when the reservation expires; 0: it does not depend on an open socket */
};

/* In these lists, an address of length 0 stands for each of `addresses` and the loopback ones. */
struct reserved_facts {
    /* The addresses by which others know the host. A virtual IP that it holds at present is not
     * one. */
    const char *const *addresses;
    bool is_server;
    /* These ports are reserved whether or not a socket is open. */
    const struct reserved_port *needed;
    /* Ports that are reserved only while a program listens on them, in addition to the well-known
     * ones that reserved.c lists. */
    const struct reserved_port *if_listening;
    const struct reserved_port *sockets; /* the host's TCP listeners, as they are bound */
    uint64_t now_ms;
};

struct reserved_ports {
    const struct reserved_port *first;
    uint64_t version; /* equal for two plans with the same reservations */
    /* `refresh` computes the reservations again, without suspending. It is NULL if the list is
     * fixed. */
    void (*refresh)(void *keeper);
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
/* Compute the present reservations from the facts, keeping those of `before` that have not expired.
 * The result shares no memory with the arguments. */
struct reserved_ports reserved_plan(struct arena *a, const struct reserved_facts *facts,
                                    struct reserved_ports before);

/* Whether a NAT rule for `address` and `port` would take traffic away from this reservation. An
 * unspecified address stands for all of this host's in that family. */
bool reserved_is_taken_by(const struct reserved_port *reserved, const struct ip *address,
                          const char *protocol, int64_t port);
/* The first reservation for which reserved_is_taken_by holds, or NULL. `ports` may be NULL. */
const struct reserved_port *reserved_find(const struct reserved_ports *ports,
                                          const struct ip *address, const char *protocol,
                                          int64_t port);
/* Whether some host of the cluster may use the port itself: it is one of the well-known ports, or
 * is reserved on this host. `ports` may be NULL. */
bool reserved_is_likely(const struct reserved_ports *ports, const char *protocol, int64_t port);

/* Parse a text such as "TCP/22", the form that flags and conditions use. */
bool reserved_parse(const char *text, struct reserved_port *out);
/* Add the ports in the text of an sshd_config to `*list`. */
void reserved_add_ssh(struct arena *a, const struct reserved_port **list, const char *config);

#endif
