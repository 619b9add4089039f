/* election.h - leader election with Leases, compatible with client-go's.
 *
 * What        A candidate takes a lease that is free, or that it has seen unchanged for the lease's
 *             duration on its own clock. The leader runs the controllers. When it cannot renew in
 *             time it stops them, and is a candidate again.
 *
 *             Servers with a store member inside follow the store's own election instead, which is
 *             much quicker: the store's leader takes the leases from any other such server. The
 *             leases then only keep separate controller managers and schedulers out.
 * Callers     tools/pintle-kube.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_CLIENT_ELECTION_H
#define CONTROLLERS_CLIENT_ELECTION_H

#include "controllers/client/runner.h"

#define ELECTION_LEASES_MAX 2u

struct election_config {
    const char *namespace;
    const char *leases[ELECTION_LEASES_MAX]; /* the leader holds all; unused ones are NULL */
    const char *identity;                    /* unique to this process */
    uint64_t lease_ms, renew_deadline_ms, retry_ms;
    bool (*leads_store)(void *arg); /* NULL unless a store member is in this process */
    void *arg;
};

/* Run the controllers whenever this process leads, until *stop is set and the task is woken.
 * Then a process without a store member releases the leases. */
void election_run(struct task *task, const struct election_config *config,
                  const struct runner_config *work, const bool *stop);

#endif
