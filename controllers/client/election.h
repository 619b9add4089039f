/* election.h - leader election with Leases, compatible with client-go's.
 *
 * What        A candidate takes a lease that is free, or that it has seen unchanged for the lease's
 *             duration on its own clock. The leader runs the controllers. When it cannot renew in
 *             time it pauses them, and is a candidate again. They go on with their state if it regains
 *             leases that nobody else has held.
 *
 *             Servers with a store member inside follow the store's own election instead, which is
 *             much quicker: the store's leader takes the leases from any other such server. The
 *             leases then only keep separate controller managers and schedulers out. The only member
 *             of a store writes long leases, and between two writes only reads them.
 *             See controllers/README.md, "Leader election".
 * Callers     tools/pintle-kube.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_CLIENT_ELECTION_H
#define CONTROLLERS_CLIENT_ELECTION_H

#include "controllers/client/runner.h"

#define ELECTION_LEASES_MAX 2u
#define ELECTION_SOLE_LEASE_MS 180000u
#define ELECTION_SOLE_RENEW_MS 120000u
/* Controllers that have been paused for this long are stopped, which frees their cache. */
#define ELECTION_PAUSE_MAX_MS 30000u

struct election_config {
    const char *namespace;
    const char *leases[ELECTION_LEASES_MAX]; /* the leader holds all; unused ones are NULL */
    const char *identity;                    /* unique to this process */
    uint64_t lease_ms, renew_deadline_ms, retry_ms;
    bool (*leads_store)(void *arg); /* NULL unless a store member is in this process */
    /* `is_sole` tells whether this process has the store's only member, and so may write long
     * leases. If it is NULL, leases are never long. */
    bool (*is_sole)(void *arg);
    void *arg;
};

/* Run the controllers whenever this process leads, until *stop is set and the task is woken.
 * Then a process without a store member releases the leases, and a sole member shortens them. */
void election_run(struct task *task, const struct election_config *config,
                  const struct runner_config *work, const bool *stop);
/* Shorten the long Leases that a store's only member has left behind to `lease_ms`, so that no
 * other candidate waits minutes for them. Such a member calls it if it runs no controllers
 * itself. */
void election_shorten(struct task *task, const struct election_config *config,
                      struct kube_client *client);

#endif
