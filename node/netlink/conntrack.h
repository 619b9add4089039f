/* conntrack.h - delete flows that the kernel tracks.
 *
 * What        A flow keeps the address translation of its first packet, whatever the rules say later.
 * Callers     the service proxy, NetworkPolicy, and the host ports of pods.
 * Thread      a task of the loop. It yields between the parts of the listing.
 */
#ifndef NODE_NETLINK_CONNTRACK_H
#define NODE_NETLINK_CONNTRACK_H

#include "api/task/task.h"
#include "base/ip.h"

struct flow_end {
    struct ip ip;
    uint16_t port;
};

struct flow {
    uint8_t protocol;        /* IPPROTO_*; if it has no ports, they are 0 */
    struct ip from;          /* the client, before translation */
    struct flow_end asked;   /* the destination that the client gave */
    struct flow_end reached; /* the destination after translation */
    bool has_reply;
};

/* Delete the flows of AF_INET or AF_INET6 that `is_stale` chooses, and count them. */
MUST_CHECK enum err conntrack_delete(struct task *task, uint8_t family,
                                     bool (*is_stale)(const struct flow *flow, void *arg),
                                     void *arg, uint64_t *n_deleted, struct err_ctx *ec);

#endif
