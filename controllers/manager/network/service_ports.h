/* service_ports.h - which of a Service's ports a pod serves, in the time of the pod's own ports.
 *
 * What        Ports of one *class* are served by the same pods: all with a number as their target, or
 *             all that name the same port of a container. A pod has an *offer* for each class that
 *             it serves, so a Service with thousands of ports costs most pods one offer.
 * Callers     backends.c, endpoints.c, endpoint_slice.c.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_MANAGER_NETWORK_SERVICE_PORTS_H
#define CONTROLLERS_MANAGER_NETWORK_SERVICE_PORTS_H

#include "api/kube/object/val.h"

/* Its fields are private. It borrows the Service. */
struct service_ports {
    struct arena *arena;
    const struct val **specs;
    /* For each index in spec.ports, the index of the next port of the same class, or -1. */
    int64_t *next;
    struct dict classes; /* by the protocol and the name of the target */
};

/* One class of ports that a pod serves. The struct has no padding, so its bytes can be a dict's
 * key. */
struct port_offer {
    int64_t class;  /* the index of the class's first port in spec.ports; -1: no port */
    int64_t number; /* the pod's port number; 0: each port has its own numeric targetPort */
};

struct port_offers {
    struct port_offer *items;
    size_t n;
};

struct service_ports service_ports_of(struct arena *a, const struct val *service);
/* Returns the classes of ports that the pod serves, sorted by class. */
struct port_offers service_ports_offered(const struct service_ports *ports, const struct val *pod);
/* The ports of some offers as endpoints list them, in the Service's order. */
struct val *service_ports_list(const struct service_ports *ports, struct port_offers offers);

#endif
