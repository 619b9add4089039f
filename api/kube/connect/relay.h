/* relay.h - a client's exchange joined to a call to another server.
 *
 * What        Moves bytes both ways, and stops reading from one side while the other is behind.
 *             A mode says what the bytes mean.
 * Callers     forward.c, log.c, channels.c, exec.c.
 * Thread      the server's loop. Only the end after a client's leaving is a task.
 * Lifetime    A relay is the first member of its mode's struct, in the request's arena. It holds
 *             the request until either side has left. What a client has sent through a tunnel or a
 *             WebSocket still reaches the server after that. The two directions of a tunnel end by
 *             themselves. See node/kubelet/README.md, "The end of a stream".
 */
#ifndef API_KUBE_CONNECT_RELAY_H
#define API_KUBE_CONNECT_RELAY_H

#include "api/fetch/fetch.h"
#include "api/kube/request/socket.h"

#define RELAY_QUEUE_BYTES ((size_t)256 << 10) /* waiting for one side; over: the other one pauses */
#define RELAY_REFUSAL_BYTES ((size_t)64 << 10) /* of a gathered refusal; over: a failed call */
#define RELAY_CLOSE_MS 2000u /* a client's Close frame waits for the command; then it is answered */

struct relay;

/* `begin` and `failure` are required. */
struct relay_mode {
    /* The server's head has come. Fail, or begin the reply with a relay_begin_ function, or do
     * neither: then the answer is gathered for `failure`. */
    struct kube_status *(*begin)(struct relay *relay, int status, struct slice fields);
    /* The reply to a call that has ended before the reply began. */
    struct kube_status *(*failure)(struct relay *relay, const struct fetch_result *result);
    /* NULL passes the bytes on as they are. from_server returns false to end the relay. */
    bool (*from_server)(struct relay *relay, struct slice piece);
    void (*from_client)(struct relay *relay, struct slice piece, bool first);
    /* A reply that has begun ends now: send what is left and free what `begin` has made. */
    void (*finish)(struct relay *relay);
    /* The client sends no more. Returns true if the mode has told the server so and waits for its
     * end. Otherwise, and without this function, the server reads the end of the connection. */
    bool (*client_ended)(struct relay *relay);
    bool tunnels; /* `begin` may call relay_begin_tunnel */
};

struct relay {
    const struct relay_mode *mode;
    struct kube_request *request;
    bool finite;      /* it ends by itself, so a shutdown waits for it */
    bool hold_client; /* the mode cannot use the client's bytes yet */
    bool holds_input; /* the mode has bytes that it cannot send to the server yet */

    struct fetch_call *call;    /* owned */
    struct kube_socket *socket; /* owned; NULL unless the reply is a WebSocket of ours */
    bool begun;
    struct task *ending; /* runs once the client has left */
    bool awaits_server;  /* `ending` does, since the client is still there for its last words */
    bool may_end;        /* `ending` waits for it */
};

/* Start the call. The relay sends the reply, so the handler returns what this returns. */
struct kube_status *relay_start(struct relay *relay, struct fetch_client *client,
                                struct fetch_request call);

/* `lines` are further header lines. `content_type` may be NULL. */
void relay_begin_stream(struct relay *relay, int status, const char *content_type,
                        const char *lines);
void relay_begin_tunnel(struct relay *relay, const char *lines);
struct kube_status *relay_begin_socket(struct relay *relay, const char *protocol);
/* Send bytes to the client; over a WebSocket as one binary message. */
void relay_send(struct relay *relay, struct slice piece);

/* A `failure` for modes that ask the server to switch protocols. */
struct kube_status *relay_upgrade_failure(struct relay *relay, const struct fetch_result *result);

#endif
