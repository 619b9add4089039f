/* saved.h - the saved index in `sim-tiny`: damage to its file, and a comparison with a scan.
 *
 * It draws no random numbers from the world, so a seed's other faults do not depend on it.
 */
#ifndef TESTS_SIM_SAVED_H
#define TESTS_SIM_SAVED_H

#include "tests/sim/sim.h"

/* Before a start: sometimes flip a bit of the file. */
void saved_damage(struct node *n);
/* After a start from the file: the index, the leases' keys and the digest are those of a scan. */
void saved_judge(struct node *n);

#endif
