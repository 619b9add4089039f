/* way.h - whether a host that joins and the members can connect to each other's peer ports.
 *
 * What        The checks of a join in both directions, and the removal of its learner if it fails.
 *             README.md, "The way between the hosts", has the argument.
 * Callers     join.c, and host_fail.
 * Thread      main.
 * Errors      A check that does not pass ends the process through host_fail.
 */
#ifndef TOOLS_PINTLE_UP_WAY_H
#define TOOLS_PINTLE_UP_WAY_H

#include "tools/pintle/up/host.h"

/* Fail unless this host reaches the peer port of each member that is up, other than `self`, which
 * may be NULL. `target` has just answered, and `urls` are those at which it is asked again. */
void way_check_out(struct host *h, const char *const *urls, struct target target,
                   const struct known_member *self);
/* Fail unless a member connects to this host's peer port. The cluster must list `self`, and this
 * host's member must be stopped. */
void way_check_in(struct host *h, const char *const *urls, const struct known_member *self);
/* Whether the member runs and catches up, as far as the leader tells. */
bool way_may_be_copying(struct host *h, const struct target *target, uint64_t id);
/* Remove the learner of h->added, unless it has started or is catching up, and say so. */
void way_withdraw(struct host *h);

#endif
