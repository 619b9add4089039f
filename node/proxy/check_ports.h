/* check_ports.h - the Services' health check ports, in a process other than the proxy's.
 *
 * What        It opens the ports that the proxy lists, parses the load balancers' requests, and asks
 *             the proxy for each answer. Nothing that a client has sent reaches the proxy.
 * Callers     the command `pod-dns`, which runs without root.
 * Thread      the loop's.
 */
#ifndef NODE_PROXY_CHECK_PORTS_H
#define NODE_PROXY_CHECK_PORTS_H

#include "api/task/task.h"
#include "controllers/client/client.h"

/* The caller zeroes it and sets `proxy`. */
struct check_ports {
    struct kube_client *proxy; /* a client whose requests reach service_proxy_answer; borrowed */
    struct dict by_address;    /* private */
};

/* Open and close ports as the proxy says now. If it does not answer in time, nothing changes. */
void check_ports_update(struct check_ports *ports, struct task *task, uint64_t timeout_ms);
void check_ports_close(struct check_ports *ports, struct task *task);

#endif
