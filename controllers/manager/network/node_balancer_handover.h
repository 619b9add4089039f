/* node_balancer_handover.h - how the built-in load balancer leaves a Service to another controller.
 *
 * What        It gives way at once to an address that it cannot have written, and after a few rounds
 *             to a controller that only erases its addresses, or whose entries look like its own.
 * Callers     node_balancer.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_NETWORK_NODE_BALANCER_HANDOVER_H
#define CONTROLLERS_MANAGER_NETWORK_NODE_BALANCER_HANDOVER_H

#include "controllers/frame/controller.h"

/* A condition of a Service whose message lists the host ports that it holds, as in "TCP/80/IPv4".
 * An older entry "TCP/80" stands for all families. The ports are kept in the status, because a
 * tenant cannot write that. */
#define BALANCER_HELD_CONDITION "pintle/PortsHeld"

/* It starts zeroed. */
struct handover {
    /* Records by a Service's UID: how often others have replaced its addresses. */
    struct dict overwrites;
    size_t n_yielded; /* the number of Services that have been left to another controller */
};

void handover_deinit(struct handover *h);
/* Call it for each change of a Service. */
void handover_observe(struct sync *s, struct handover *h, const struct val *before,
                      const struct val *after);
/* Call it for a Service that the built-in balancer would serve. Returns true if it gives the
 * Service up to another controller, or waits so that the other one can take a new Service first.
 * Returns false if the built-in balancer is to serve it. */
bool handover_steps_back(struct sync *s, const struct handover *h, const struct val *service);
/* Whether the status has a condition of the built-in balancer. */
bool handover_has_traces(const struct val *service);
/* Take the built-in balancer's addresses and conditions out of the Service's status. */
void handover_withdraw(struct sync *s, const struct val *service);

#endif
