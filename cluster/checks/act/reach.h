/* reach.h - tests whether addresses can be reached from a network namespace.
 *
 * What        Each target is tried with a new socket five times a second, and the earlier attempts
 *             stay open. New attempts get past a stale connection tracking entry or one dead
 *             endpoint of a Service, and old ones allow for a slow path.
 * Callers     smoke_test.c.
 * Thread      the loop's, in a task. It is in another namespace only while it creates a socket.
 */
#ifndef CLUSTER_CHECKS_ACT_REACH_H
#define CLUSTER_CHECKS_ACT_REACH_H

#include "api/task/task.h"
#include "base/ip.h"

#define REACH_HOST (-1) /* in place of a namespace's descriptor */
#define REACH_TARGETS_MAX 8u
#define REACH_WAIT_MS 4000u

enum reach_kind {
    REACH_LISTENER, /* TCP: the target has to accept the connection */
    /* TCP: a reset from the target also counts as an answer, but an ICMP error from a firewall on
     * the way does not. */
    REACH_MACHINE,
    REACH_NAME, /* DNS over UDP: `name` has to resolve to `expected` */
};

struct reach_target {
    enum reach_kind kind;
    struct ip address;
    uint16_t port;
    const char *name; /* with its final dot */
    struct ip expected;

    const char *error; /* result; NULL: it has answered */
};

/* Tries all targets concurrently from the namespace with the descriptor `network`, for
 * REACH_WAIT_MS or until *stopping. Returns how many have answered. */
size_t reach_all(struct task *task, struct arena *a, int network, struct reach_target *targets,
                 size_t n, const bool *stopping);
/* Listen at target->address in that namespace, and set target->port. Returns the socket, or -1. */
int reach_listen(int network, struct reach_target *target);

#endif
