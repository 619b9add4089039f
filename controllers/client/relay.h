/* relay.h - answer a request with what a client gets for the same path and query.
 *
 * What        A GET, with the client's credentials. Of the request's fields only Accept goes along.
 *             A watch flows through, and is broken off when the client moves to another server.
 * Callers     the node and its name server, which have checked the path.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_CLIENT_RELAY_H
#define CONTROLLERS_CLIENT_RELAY_H

#include "controllers/client/client.h"

/* The only HTTP header field that is copied from the answer back to the caller. The service proxy
 * sets it in its answers to health checks. */
#define KUBE_RELAY_WEIGHT "X-Load-Balancing-Endpoint-Weight"

/* Without an answer the status is 503. `client` has to outlive the request's connection. */
void kube_relay(struct kube_client *client, struct http_exchange *x, const struct http_request *r);

#endif
