/* admin.h - an operator who adds, promotes and removes members at random.
 *
 * What        Asks for the changes, and starts the members that were added. client.c judges the
 *             answers.
 * Callers     tests/sim/client.c.
 * Thread      the simulator's.
 */
#ifndef TESTS_SIM_ADMIN_H
#define TESTS_SIM_ADMIN_H

#include "tests/sim/sim.h"

void admin_init(struct sim *s);

#endif
