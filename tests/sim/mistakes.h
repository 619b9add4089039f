/* mistakes.h - an operator who makes mistakes, and mends them in the end.
 *
 * What        mistakes.c has the table of mistakes, which happen in any order and beside the faults.
 *             mend.c chooses one history at the end, and does what the members' reports advise.
 * Callers     tests/sim. In a world without mistakes the functions do nothing.
 * Thread      one.
 */
#ifndef TESTS_SIM_MISTAKES_H
#define TESTS_SIM_MISTAKES_H

#include "tests/sim/sim.h"

void mistakes_init(struct sim *s);

/* The faults are healed. Set s->wanted, and put its directories back. From then on, empty each
 * member that is of another history and says so. */
void mistakes_mend(struct sim *s);

/* Print how often each kind took effect. */
void mistakes_report(const struct stats *stats);

#endif
