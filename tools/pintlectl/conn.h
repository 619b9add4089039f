/* conn.h - one client over several endpoints.
 *
 * What        Keeps a connection to one of the endpoints, and logs in. After a failure it does what
 *             retry.h says.
 * Callers     all commands.
 * Thread      one.
 * Invariants  A call that may have been executed is never repeated unless it is repeatable.
 * Source      cli.md 4.
 */
#ifndef TOOLS_PINTLECTL_CONN_H
#define TOOLS_PINTLECTL_CONN_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/client/client.h"
#include "tools/pintlectl/retry.h"

#define CONN_ENDPOINTS_MAX 1024u
#define FAILURE_CAUSE_MAX 1024u
#define FAILURE_TEXT_MAX (CLIENT_STATUS_TEXT_MAX + FAILURE_CAUSE_MAX + 128u)

/* Why a call did not succeed. */
struct failure {
    uint32_t code;
    enum failure_kind kind;
    bool context; /* our own deadline passed, or we were told to stop */
    bool handshake; /* a request for /metrics has connected, but its TLS handshake has failed */
    char text[CLIENT_STATUS_TEXT_MAX];
    char cause[FAILURE_CAUSE_MAX]; /* of a timeout; may be empty */
};

/* As etcd's client words it: known answers bare, others with their gRPC code. The cause of a
 * timeout follows. */
void failure_text(const struct failure *f, char out[FAILURE_TEXT_MAX]);
bool failure_is(const struct failure *f, const char *text);
/* The deadline has passed. */
void failure_deadline(struct failure *f);
void failure_canceled(struct failure *f);
void failure_from(struct failure *f, const struct client_status *status);

/* Texts are borrowed as long as the connection lives. */
struct conn_options {
    const char *const *endpoints;
    size_t n_endpoints;
    struct client_options client;
    uint64_t dial_timeout_ns, max_send_bytes, max_receive_bytes;
    bool sends_once;                     /* its user repeats no call that a member refuses */
    bool send_given;                     /* max_send_bytes was asked for */
    const char *user, *password, *token; /* NULL: none */
    bool connects_once; /* a call fails with the reason when one attempt to connect does */
    bool explains_timeouts; /* see conn_explain_timeout */
};

struct conn;

/* Log in when there is a user with a password, in dial_timeout_ns. false: with the reason. */
MUST_CHECK bool conn_open(const struct conn_options *o, struct conn **out, struct failure *f);
void conn_close(struct conn **c);

/* Moment of the monotonic clock; 0: never. */
typedef uint64_t deadline_ns;

/* A unary call; on true *reply is the caller's (protobuf_c_message_free_unpacked). */
MUST_CHECK bool conn_call(struct conn *c, const char *path, const ProtobufCMessage *request,
                          bool repeatable, const ProtobufCMessageDescriptor *answer,
                          deadline_ns deadline, void *reply, struct failure *f);
/* The connection, made when there is none; borrowed until conn_drop or the next conn_call. */
MUST_CHECK bool conn_client(struct conn *c, deadline_ns deadline, struct client **out,
                            struct failure *f);
/* The same for one that may have been closed while nobody looked: takes in what came before. */
MUST_CHECK bool conn_fresh_client(struct conn *c, deadline_ns deadline, struct client **out,
                                  struct failure *f);
/* Sleep until the connection, if there is one, or `fd` (-1: none) has news. true: `fd` has. */
bool conn_poll(struct conn *c, int fd, uint32_t timeout_ms);
/* Give up trying to connect, with "context canceled", while `fd` is readable. -1: never. */
void conn_interrupt_by(struct conn *c, int fd);
MUST_CHECK bool conn_send(struct client_stream *s, const ProtobufCMessage *m);
/* The connection is of no use: the next call prefers the next endpoint. Its streams are gone. */
void conn_drop(struct conn *c);
/* The endpoint does not serve: drop the connection, if there is another endpoint to try. */
void conn_try_another(struct conn *c);
/* Apply the rule of retry.h to a failed call. For RETRY_ELSEWHERE, it leaves the endpoint and, unless
 * the call is a stream that resumes, pauses. Logging in and sending again are left to the caller. */
enum retry_step conn_retry(struct conn *c, struct retry *r, const struct failure *f,
                           deadline_ns deadline);
/* If the options ask for it, take up to a second to learn from the member why a call has timed
 * out. That is logged, and becomes the cause in `timeout`. An earlier cause stays unless a member
 * was reached and is at fault. It happens at most once.
 * Calls and logins do this by themselves. */
void conn_explain_timeout(struct conn *c, struct failure *timeout);
/* For a caller that has to react to a timeout at once. */
void conn_skip_explanations(struct conn *c);
/* Changes whenever a connection is given up: streams opened at another number are gone. */
unsigned conn_generation(const struct conn *c);
/* Get a new token, if there is a password. Waits for a cluster that cannot answer yet. */
MUST_CHECK bool conn_log_in(struct conn *c, deadline_ns deadline, struct failure *f);

/* Milliseconds to a deadline, at most `most`; 0 when it has passed. */
uint32_t left_ms(deadline_ns deadline, uint32_t most);
uint64_t now_ns(void);
void sleep_ms(unsigned ms);

#endif
