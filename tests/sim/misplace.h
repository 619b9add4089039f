/* misplace.h - starts on files that are in the wrong place, which have to be refused.
 *
 * What        Each function stops the members that it needs, tries the start, and leaves them down
 *             on their own directories, as an operator who has read the refusal does.
 * Callers     tests/sim.
 * Thread      one.
 */
#ifndef TESTS_SIM_MISPLACE_H
#define TESTS_SIM_MISPLACE_H

#include "tests/sim/directory.h"

/* Start `n` on the directory of `peer`. False: its store does not list both yet. */
bool misplace_directory(struct node *n, struct node *peer);

/* Start `n` with its own log and the store of `d`. False: they cannot be told apart. */
bool misplace_store(struct node *n, const struct directory *d);

/* A member has started on its own directory: the check of the owner has to let it. */
void misplace_judge_owner(struct node *n);

#endif
