/* served.h - the resources that aggregated discovery lists.
 *
 * What        Reads the APIGroupDiscoveryList documents of /api and /apis (Kubernetes 1.30 on).
 * Callers     runner.c.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLIENT_SERVED_H
#define CONTROLLERS_CLIENT_SERVED_H

#include "api/kube/object/val.h"
#include "api/kube/schema/resource.h"

#define SERVED_ACCEPT "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"

/* The result of discovery, in the form that manager_discover takes. */
struct served {
    struct kube_resource *resources;
    size_t n;
    const char *failures;
};

/* `documents` is a list. Each resource appears once, in the most preferred version that has it. */
struct served served_resources(struct arena *a, const struct val *documents);

#endif
