/* rpc.h - gRPC calls from tasks.
 *
 * What        A channel to one server without TLS. It connects when a call needs it, and again
 *             after a failure or the server's GOAWAY. Any number of tasks may call at once.
 * Callers     node/kubelet (the runtime, its plugins, gRPC probes), api/kube/storage.
 * Thread      the loop's.
 */
#ifndef API_KUBE_RPC_RPC_H
#define API_KUBE_RPC_RPC_H

#include "api/kube/rpc/message.h"
#include "api/task/task.h"

/* The most bytes of unread replies that a channel holds. The call that exceeds this fails. */
#define RPC_HELD_BYTES_MAX ((size_t)64 << 20)
#define RPC_NO_TIMEOUT UINT64_MAX

/* The status codes that callers tell apart. */
#define RPC_CANCELED 1u
#define RPC_UNKNOWN 2u
#define RPC_INVALID_ARGUMENT 3u
#define RPC_DEADLINE_EXCEEDED 4u
#define RPC_NOT_FOUND 5u
#define RPC_RESOURCE_EXHAUSTED 8u
#define RPC_ABORTED 10u
#define RPC_OUT_OF_RANGE 11u
#define RPC_UNIMPLEMENTED 12u
#define RPC_INTERNAL 13u
#define RPC_UNAVAILABLE 14u

struct rpc_channel; /* opaque */

struct rpc_method {
    const char *path;                        /* "/package.Service/Method" */
    const struct rpc_field *request, *reply; /* the messages' types; NULL: it has no fields */
};

struct rpc_options {
    uint64_t timeout_ms; /* includes connecting; 0: the channel's default */
    const bool *cancel;  /* may be NULL; set it and wake the task to end the call */
    /* If set, the call is a server stream, and this is called for each reply. It runs outside the
     * task, with a scratch arena, and must not close the channel. The end of such a call is always
     * reported as a failure. */
    void (*each)(void *arg, struct arena *a, const struct val *reply);
    void *arg;
};

/* The result of a call. All that it points to is in the caller's arena. */
struct rpc_result {
    struct val *reply;       /* NULL after a failure */
    uint32_t code;           /* 0 after a success */
    const char *error;       /* NULL, or "rpc error: code = NotFound desc = ..." */
    const char *description; /* NULL, or the part of `error` after "desc = " */
};

/* `target` is as for rpc_dial. `timeout_ms` is the default of its calls. */
struct rpc_channel *rpc_channel_create(struct loop *loop, const char *target, uint64_t timeout_ms);
/* Shutdown: fail the running calls and all later ones. Call it while the loop still runs. */
void rpc_channel_stop(struct rpc_channel *channel);
/* Destroys the channel, and makes running calls fail. No call may be in the middle of connecting to
 * a "host:port" target. Unless rpc_channel_stop was called before, the loop must still run. */
void rpc_channel_destroy(struct rpc_channel **channel);
/* Before the first call: replace Pintle's user agent. `agent` is borrowed until the channel's end. */
void rpc_channel_set_agent(struct rpc_channel *channel, const char *agent);
/* Call `lost` whenever a connection has ended. */
void rpc_channel_on_loss(struct rpc_channel *channel, void (*lost)(void *arg), void *arg);
/* Tell `ended` of each call, with the caller's arena and the monotonic time of its start.
 * `arg` is borrowed until the last call has returned, which may be after the channel's end. */
typedef void rpc_ended_fn(void *arg, struct arena *a, const struct rpc_method *method,
                          uint32_t code, uint64_t began_ns);
void rpc_channel_on_call(struct rpc_channel *channel, rpc_ended_fn *ended, void *arg);

/* Suspend the task until the call has ended. `request` may be NULL. */
struct rpc_result rpc_call(struct rpc_channel *channel, struct task *task, struct arena *a,
                           const struct rpc_method *method, const struct val *request);
struct rpc_result rpc_call_with(struct rpc_channel *channel, struct task *task, struct arena *a,
                                const struct rpc_method *method, const struct val *request,
                                struct rpc_options options);

#endif
