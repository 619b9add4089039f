/* errands.h - the threads of raft/member/errand.h, and a store that needs them.
 *
 * What        An errand is an event that takes as long as the node's disk.
 * Callers     node.c.
 * Thread      the simulator's.
 */
#ifndef TESTS_SIM_ERRANDS_H
#define TESTS_SIM_ERRANDS_H

#include "tests/sim/sim.h"

/* Returns `b`, in which half of the records are cold. */
struct backend *errands_make_cold(struct node *n, struct backend *b);
/* For struct member_errands; `arg` is the node. */
void errands_start(void *arg, enum errand errand);

#endif
