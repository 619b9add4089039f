/* bridge.h - calls of an http_handler that runs on another loop of this process.
 *
 * What        The two loops share no state. Each gathers what it has to say during a turn and posts
 *             it as one batch. An answer's buffer changes hands without a copy.
 * Callers     tools/pintle-kube, for the controllers' ports beside an API server.
 * Thread      Create and destroy on the handler's loop, while the other loop does not run. The
 *             client belongs to the other loop.
 * Bounds      A handler sees its stream as queued when the client is FETCH_WINDOW_BYTES behind.
 *             Callers bound the number of their calls, as with any client.
 */
#ifndef API_FETCH_BRIDGE_H
#define API_FETCH_BRIDGE_H

#include "api/fetch/fetch.h"

struct fetch_bridge; /* opaque */

struct fetch_bridge *fetch_bridge_create(struct loop *handler_loop, struct http_handler handler,
                                         struct loop *client_loop);
/* After the client's loop has stopped, and the handler's loop has run what that loop has posted. */
void fetch_bridge_destroy(struct fetch_bridge **bridge);
/* A new client. It makes no tunnels. */
struct fetch_client *fetch_bridge_client(struct fetch_bridge *bridge);

#endif
