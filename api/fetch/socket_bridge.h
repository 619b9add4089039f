/* socket_bridge.h - calls of an http_handler in another process of this program.
 *
 * What        As bridge.h, but over a socket pair. The handler treats the calls as coming from its
 *             own process, so the process at the other end has all the rights of this one. See
 *             controllers/README.md, "One thread in a child process".
 * Callers     tools/pintle-kube, between `server` and the process of its controllers.
 * Thread      each end's loop.
 * Bounds      As in bridge.h. An end that sends anything malformed counts as gone.
 */
#ifndef API_FETCH_SOCKET_BRIDGE_H
#define API_FETCH_SOCKET_BRIDGE_H

#include "api/fetch/fetch.h"

/* Returns a client that takes ownership of `n` sockets, which lead to equivalent handlers. Each
 * call uses one of the sockets, so calls may overtake each other. Once a handler is gone, the calls
 * on its socket fail. Protocol upgrades (tunnels) are not supported. */
struct fetch_client *fetch_socket_client(struct loop *loop, const int *sockets, size_t n);

struct fetch_socket_server; /* opaque */

/* Takes the socket. `on_gone` may be NULL; it gets the handler's `arg` when the client has left. */
struct fetch_socket_server *fetch_socket_serve(struct loop *loop, int socket,
                                               struct http_handler handler,
                                               void (*on_gone)(void *arg));
/* Stops accepting calls, and abandons the running GET requests. Returns how many other calls, which
 * may be writes, are still running. */
size_t fetch_socket_hang_up(struct fetch_socket_server *server);
/* Abandons all calls. Accepts NULL. */
void fetch_socket_server_destroy(struct fetch_socket_server **server);

#endif
