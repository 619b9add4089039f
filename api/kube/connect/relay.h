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

/* When more bytes than this wait to be sent to one side, reading from the other side pauses. */
#define RELAY_QUEUE_BYTES ((size_t)256 << 10)
/* The largest error answer of the server that is gathered in memory. A larger one counts as a
 * failed call. */
#define RELAY_REFUSAL_BYTES ((size_t)64 << 10)
/* After a client's Close frame, the relay waits this long for the server to finish before it
 * answers the frame. */
#define RELAY_CLOSE_MS 2000u

struct relay;

/* The callbacks that adapt a relay to one protocol. `begin` and `failure` are required, and the
 * others may be NULL. */
struct relay_mode {
    /* Called when the server's status and headers have come. It may fail, or begin the reply with a
     * relay_begin_ function. If it does neither, the server's body is gathered and passed to
     * `failure`. */
    struct kube_status *(*begin)(struct relay *relay, int status, struct slice fields);
    /* Returns the failure for the client, if the call has ended before a reply was begun. */
    struct kube_status *(*failure)(struct relay *relay, const struct fetch_result *result);
    /* These two handle the bytes from each side. Where one is NULL, the bytes are passed on
     * unchanged. from_server returns false to end the relay. */
    bool (*from_server)(struct relay *relay, struct slice piece);
    void (*from_client)(struct relay *relay, struct slice piece, bool first);
    /* A reply that has begun ends now: send what is left and free what `begin` has made. */
    void (*finish)(struct relay *relay);
    /* Called when the client sends no more. Returns true if the mode has told the server so in its
     * protocol, and waits for the server to finish. Otherwise, and without this function, the
     * server just sees the connection end. */
    bool (*client_ended)(struct relay *relay);
    bool tunnels; /* `begin` may call relay_begin_tunnel */
};

struct relay {
    const struct relay_mode *mode;
    struct kube_request *request;
    bool finite;      /* the stream ends by itself, so a shutdown waits for it */
    bool hold_client; /* the mode cannot use the client's bytes yet */
    bool holds_input; /* the mode has bytes that it cannot send to the server yet */

    struct fetch_call *call;    /* owned */
    struct kube_socket *socket; /* owned; NULL unless the reply is a WebSocket of ours */
    bool begun;
    /* The task that runs once the client has closed its side, and delivers the client's remaining
     * bytes. */
    struct task *ending;
    /* `ending` waits for the server to finish, because the client can still receive its last
     * output. */
    bool awaits_server;
    /* Set once `ending` has nothing left to wait for. */
    bool may_end;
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

/* An implementation of relay_mode.failure, for modes that ask the server to switch protocols. */
struct kube_status *relay_upgrade_failure(struct relay *relay, const struct fetch_result *result);

#endif
