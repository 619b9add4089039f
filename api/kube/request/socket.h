/* socket.h - a reply as a WebSocket (RFC 6455).
 *
 * What        The handshake, and messages in both directions. Pings are answered.
 * Callers     watches (api/kube/read); logs, exec and port forwarding (api/kube/connect).
 * Thread      the server's loop.
 * Invariants  The caller may still use the HTTP exchange for http_stream_queued,
 *             http_stream_on_written, http_body_pause and http_exchange_on_drain. The socket sets
 *             http_exchange_on_gone.
 */
#ifndef API_KUBE_REQUEST_SOCKET_H
#define API_KUBE_REQUEST_SOCKET_H

#include "api/http/share.h"
#include "api/kube/request/request.h"

struct kube_socket;

struct kube_socket_callbacks {
    /* A piece of a client's message; `first` begins one. May be NULL. Must not close the socket. */
    void (*data)(void *arg, struct slice piece, bool first);
    /* The client has closed, left or broken the protocol. The callee calls kube_socket_close. */
    void (*ended)(void *arg);
};

/* Whether the request asks for a WebSocket. */
bool kube_socket_asked(const struct kube_request *r);
/* The sub-protocols that the client offers, in its order: a list of strings. */
struct val *kube_socket_protocols(struct kube_request *r);
/* Answer 101 with the sub-protocol `protocol` and set r->code. NULL takes the client's first one;
 * "" takes none. `callbacks` is borrowed. Fails for a bad handshake or a client that has left. */
struct kube_status *kube_socket_accept(struct kube_request *r, const char *protocol,
                                       const struct kube_socket_callbacks *callbacks, void *arg,
                                       struct kube_socket **out);
/* Send one message. */
void kube_socket_send(struct kube_socket *socket, struct slice message, bool binary);
void kube_socket_share(struct kube_socket *socket, struct http_piece message, bool binary);
/* Send the closing frame and end the exchange. Accepts NULL and leaves NULL. */
void kube_socket_close(struct kube_socket **socket);

#endif
