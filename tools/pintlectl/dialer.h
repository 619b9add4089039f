/* dialer.h - connects to several endpoints in parallel, and chooses one that can serve.
 *
 * What        The preferred endpoint has a short head start, so a healthy one is the only one that
 *             is contacted. Each of several endpoints is probed with a linearizable read, which
 *             only a voter with a quorum answers. A single endpoint needs no thread and no probe.
 * Callers     conn.c.
 * Thread      one thread calls these functions. Attempts to connect block, so each runs on a thread
 *             of its own, which may outlive dialer_destroy.
 * Invariants  At most one attempt runs for each endpoint, and none is cut short for another.
 */
#ifndef TOOLS_PINTLECTL_DIALER_H
#define TOOLS_PINTLECTL_DIALER_H

#include "tools/pintlectl/conn.h"

struct dialer;

/* Copies what it needs of `o`. */
struct dialer *dialer_create(const struct conn_options *o);
void dialer_destroy(struct dialer **d);
/* The address of endpoint `i`, without a URL's user and password. */
const char *dialer_target(const struct dialer *d, size_t i);
/* Connect to one of the endpoints. *at is the index of the preferred endpoint, and receives that of
 * the chosen one. The caller owns *out. It fails at the deadline, with each endpoint's reason as
 * the cause. It also fails when `interrupt_fd` (-1: none) is readable, but only if all endpoints are
 * unreachable or a second has passed. If no endpoint has ever been reached, it logs the reasons once. */
MUST_CHECK bool dialer_connect(struct dialer *d, deadline_ns deadline, int interrupt_fd, size_t *at,
                               struct client **out, struct failure *f);

#endif
