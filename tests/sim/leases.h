/* leases.h - the holders of leases, and what they were promised.
 *
 * What        A holder renews one lease at one member for a while, whatever becomes of that member.
 *             The judge: no lease expires before the sending of an acknowledged grant or renewal
 *             plus its TTL.
 * Callers     tests/sim.
 * Thread      one.
 */
#ifndef TESTS_SIM_LEASES_H
#define TESTS_SIM_LEASES_H

#include "tests/sim/sim.h"

#define LEASE_SHORT_S 10 /* a lease up to this TTL has to expire before a world ends */

/* Fill in a free `l`, whose grant is about to be sent, and give it a holder. */
void leases_begin(struct sim *s, struct asked_lease *l);

/* The revocation of `l` is committed. */
void leases_judge_end(struct sim *s, struct asked_lease *l);

/* After each turn of a member. */
void leases_observe(struct node *n);

/* member_transport.leader_changed */
void leases_leader_changed(void *node, uint64_t leader);

#endif
