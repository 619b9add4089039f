/* rpc_server.h - gRPC methods on a Unix socket.
 *
 * What        api/grpc with messages as trees. Each call runs in a task of its own.
 * Callers     node/kubelet/device, serve/pods_api.c.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_DEVICE_RPC_SERVER_H
#define NODE_KUBELET_DEVICE_RPC_SERVER_H

#include "api/grpc/server.h"
#include "api/kube/rpc/rpc.h"

#define RPC_SERVER_CONNECTIONS_MAX 128u /* further clients wait */
#define RPC_SERVER_CALLS_MAX 64u        /* further concurrent calls get ResourceExhausted */
#define RPC_REQUEST_BYTES_MAX 65536u    /* a larger request gets ResourceExhausted */

struct rpc_server; /* opaque */

/* One call. It lives in its arena. */
struct rpc_served {
    struct arena *a;
    struct task *task;
    const struct val *request;
    /* Private. */
    struct grpc_call *call; /* a counted reference */
    const struct rpc_handler *handler;
};

/* The status with which a call ends. A zeroed one is a success. */
struct rpc_end {
    enum grpc_code code;
    const char *text;
};

struct rpc_handler {
    const struct rpc_method *method; /* NULL ends a table */
    /* Fill the empty `reply`, or return an error, which the client gets with the code Unknown. */
    const char *(*run)(void *arg, struct task *task, struct arena *a, const struct val *request,
                       struct val *reply);
    /* In place of `run`, for a method that streams its replies or chooses its code. */
    struct rpc_end (*serve)(void *arg, struct rpc_served *call);
};

struct rpc_server_config {
    struct loop *loop;
    struct task_pool *tasks;
    const char *path; /* the socket's path; an existing file there is replaced */
    const struct rpc_handler *handlers;
    void *arg;
};

/* Returns NULL, or the error. `handlers` is borrowed until rpc_server_destroy. */
MUST_CHECK const char *rpc_server_open(struct arena *a, const struct rpc_server_config *config,
                                       struct rpc_server **out);
void rpc_served_send(struct rpc_served *call, const struct val *reply);
/* Sleep for `pause_ms`, and longer while the client has not read the earlier replies. Returns false
 * when the client has left, or when the task pool stops. */
bool rpc_served_pause(struct rpc_served *call, uint64_t pause_ms);
/* Remove the socket and end all connections. Accepts NULL. */
void rpc_server_close(struct task *task, struct rpc_server *server);
/* After rpc_server_close, once the handlers have returned. */
void rpc_server_destroy(struct rpc_server **server);

#endif
