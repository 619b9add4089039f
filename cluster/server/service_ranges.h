/* service_ranges.h - the checks of `up` for a range of Services that comes as an object.
 *
 * What        Gathers the networks of this host and the addresses of all others.
 * Callers     tools/pintle-kube/server.c gives it to the admission chain.
 * Thread      any loop of the API, in the request's task.
 */
#ifndef CLUSTER_SERVER_SERVICE_RANGES_H
#define CLUSTER_SERVER_SERVICE_RANGES_H

#include "api/kube/request/request.h"

/* `server` is a struct host_server. Returns NULL, or the refusal. A cluster without a range of pods
 * has no nodes, and so refuses nothing. */
const char *host_server_check_service_range(void *server, struct kube_request *r,
                                            const char *range);

#endif
