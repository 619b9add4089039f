/* netlink.h - requests to the kernel, on top of libmnl.
 *
 * What        A socket that keeps the error code and the kernel's explanation of its last failure.
 * Callers     this folder, and node/proxy.
 * Thread      the socket's owner. The kernel answers within the call.
 */
#ifndef NODE_NETLINK_NETLINK_H
#define NODE_NETLINK_NETLINK_H

#include <libmnl/libmnl.h>

#include "api/task/task.h"
#include "base/ip.h"

#define NETLINK_PART_BYTES 32768u  /* the largest part of a listing */
#define NETLINK_REQUEST_BYTES 512u /* each of our requests fits */

struct netlink {
    struct mnl_socket *socket; /* owned; NULL if it could not be opened, and then each call fails */
    struct task *task;         /* if it is set, a listing yields between its parts */
    int error;                 /* the errno of the last failure */
    char reason[160];          /* its text, with the kernel's extended ack */
    bool was_interrupted;      /* the kernel said that the last listing changed meanwhile */
};

/* Room for a request. Initialize it with {0}, because libmnl leaves padding as it is. */
union netlink_request {
    char bytes[NETLINK_REQUEST_BYTES];
    struct nlmsghdr header;
};

typedef void netlink_message_fn(const struct nlmsghdr *message, void *arg);

/* `bus` is NETLINK_ROUTE or NETLINK_NETFILTER. The socket receives the multicast `groups`. */
struct netlink netlink_open(int bus, unsigned groups);
void netlink_close(struct netlink *link);

/* Begin a request. Returns the zeroed header that follows the nlmsghdr, such as an rtmsg, whose
 * size is `header_bytes`. */
void *netlink_begin(union netlink_request *request, unsigned type, unsigned flags,
                    size_t header_bytes);
void netlink_begin_netfilter(union netlink_request *request, unsigned subsystem, unsigned command,
                             uint8_t family, unsigned flags);
/* Send a request with NLM_F_DUMP or NLM_F_ACK, and pass each answer to `each`, which may be NULL.
 * A listing that changes while it is read may miss any entry. `each` may close the socket to skip
 * the further parts of a listing, which is a success. */
MUST_CHECK bool netlink_ask(struct netlink *link, const union netlink_request *request,
                            netlink_message_fn *each, void *arg);
/* Pass the messages of one datagram to `each`. Returns false with errno set, which is EAGAIN when
 * there is none. */
bool netlink_receive(struct netlink *link, netlink_message_fn *each, void *arg);

/* The address family of a message. */
uint8_t netlink_family(const struct nlmsghdr *message);
/* An attribute of a message, or of another attribute that may be NULL. NULL when it is absent. */
const struct nlattr *netlink_field(const struct nlmsghdr *message, size_t header_bytes,
                                   uint16_t type);
const struct nlattr *netlink_netfilter_field(const struct nlmsghdr *message, uint16_t type);
const struct nlattr *netlink_nested(const struct nlattr *parent, uint16_t type);
/* Read an attribute's value. If `field` is NULL or has the wrong size, these return 0, "" or an
 * address of length 0. */
uint32_t netlink_u32(const struct nlattr *field);
const char *netlink_text(const struct nlattr *field);
struct ip netlink_ip(const struct nlattr *field);

#endif
