/* socket_bridge.h - calls of an http_handler in another process of this program.
 *
 * What        As bridge.h, over a stream socket of a pair. The handler takes the calls for local ones,
 *             so the other end has all of its rights. See docs/decisions/0124-controllers-process.md.
 * Callers     tools/pintle-kube, between `server` and the process of its controllers.
 * Thread      each end's loop.
 * Bounds      As in bridge.h. An end that sends anything malformed counts as gone.
 */
#ifndef API_FETCH_SOCKET_BRIDGE_H
#define API_FETCH_SOCKET_BRIDGE_H

#include "api/fetch/fetch.h"

/* A client over `n` sockets, which it takes, to handlers that are alike. Each call takes one of them,
 * so calls may overtake each other. It makes no tunnels. Once a handler is gone, its calls fail. */
struct fetch_client *fetch_socket_client(struct loop *loop, const int *sockets, size_t n);

struct fetch_socket_server; /* opaque */

/* Takes the socket. `on_gone` may be NULL; it gets the handler's `arg` when the client has left. */
struct fetch_socket_server *fetch_socket_serve(struct loop *loop, int socket,
                                               struct http_handler handler,
                                               void (*on_gone)(void *arg));
/* Take no further calls, and abandon those that only read. Returns how many others still run. */
size_t fetch_socket_hang_up(struct fetch_socket_server *server);
/* Abandons all calls. Accepts NULL. */
void fetch_socket_server_destroy(struct fetch_socket_server **server);

#endif
