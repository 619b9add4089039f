/* admin.h - an operator who adds, promotes and removes members at random.
 *
 * What        Asks for the changes, and starts the members that were added. client.c judges the
 *             answers.
 * Callers     tests/sim.
 * Thread      the simulator's.
 */
#ifndef TESTS_SIM_ADMIN_H
#define TESTS_SIM_ADMIN_H

#include "tests/sim/sim.h"

void admin_init(struct sim *s);
/* Asks `at` to add a member, which is a learner in `learners` of a thousand cases. Returns its node,
 * or NULL if no slot is free. */
struct node *admin_add_member(struct node *at, uint32_t learners);

#endif
