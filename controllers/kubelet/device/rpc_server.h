/* rpc_server.h - unary gRPC methods on a Unix socket.
 *
 * What        api/grpc with messages as trees. Each call runs in a task of its own.
 * Callers     controllers/kubelet/device.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_KUBELET_DEVICE_RPC_SERVER_H
#define CONTROLLERS_KUBELET_DEVICE_RPC_SERVER_H

#include "api/kube/rpc/rpc.h"

#define RPC_SERVER_CONNECTIONS_MAX 128u /* further clients wait */
#define RPC_SERVER_CALLS_MAX 64u        /* at a time; over: ResourceExhausted */
#define RPC_REQUEST_BYTES_MAX 65536u    /* over: ResourceExhausted */

struct rpc_server; /* opaque */

struct rpc_handler {
    const struct rpc_method *method; /* NULL ends a table */
    /* Fill the empty `reply`, or return a fault, which the client gets with the code Unknown. */
    const char *(*run)(void *arg, struct task *task, struct arena *a, const struct val *request,
                       struct val *reply);
};

struct rpc_server_config {
    struct loop *loop;
    struct task_pool *tasks;
    const char *path; /* replaces a file of that name */
    const struct rpc_handler *handlers;
    void *arg;
};

/* Returns NULL, or the fault. `handlers` is borrowed until rpc_server_destroy. */
MUST_CHECK const char *rpc_server_open(struct arena *a, const struct rpc_server_config *config,
                                       struct rpc_server **out);
/* Remove the socket and end all connections. Accepts NULL. */
void rpc_server_close(struct task *task, struct rpc_server *server);
/* After rpc_server_close, once the handlers have returned. */
void rpc_server_destroy(struct rpc_server **server);

#endif
