/* reads.h - clients that read in steps while the store changes under them.
 *
 * In `sim-tiny` they read as an I/O loop does, which leaves cold records to a worker.
 */
#ifndef TESTS_SIM_READS_H
#define TESTS_SIM_READS_H

#include "tests/sim/sim.h"

/* Open a range over all keys, and pull it over some seconds. */
void reads_begin_slow(struct node *n);
/* A random range, or a txn of such ranges. */
void reads_begin_random(struct node *n);
void reads_close_all(struct node *n);

#endif
