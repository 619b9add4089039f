/* dial.h - connects a socket from a task.
 *
 * What        A non-blocking stream socket to a path or to a host.
 * Callers     rpc.c, TCP probes, plugins, the system bus.
 * Thread      the loop's.
 */
#ifndef API_KUBE_RPC_DIAL_H
#define API_KUBE_RPC_DIAL_H

#include "api/task/task.h"
#include "base/arena.h"

/* `target` is "unix:///path", "/path" or "host:port". A path never suspends the task, and
 * "/@name" is an abstract socket. `timeout_ms` is for the lookup and all addresses together.
 * Returns the socket, or -1 with *error in Go's words: "dial tcp 10.0.0.1:80: i/o timeout". */
int rpc_dial(struct task *task, struct arena *a, const char *target, uint64_t timeout_ms,
             const char **error);
/* Suspend until a socket has POLLIN or POLLOUT, or has failed. Returns false after the time, or
 * when the task's pool stops. */
bool rpc_await_socket(struct task *task, int fd, int events, uint64_t timeout_ms);
/* Returns what is left of `timeout_ms`, which began at `began_ms` on the loop's clock. UINT64_MAX,
 * which means no timeout, stays as it is. */
uint64_t rpc_time_left(const struct task *task, uint64_t began_ms, uint64_t timeout_ms);
/* Whether a program listens at a path. */
bool rpc_socket_answers(struct task *task, struct arena *a, const char *path);

#endif
