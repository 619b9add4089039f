/* audit.h - the judge of what a member counts and keeps.
 *
 * A wrong count changes no reply until a limit is reached, and a record that compaction forgets
 * changes none at all. So this judge looks inside. It draws no random numbers.
 */
#ifndef TESTS_SIM_AUDIT_H
#define TESTS_SIM_AUDIT_H

#include "tests/sim/sim.h"

struct audit_point {
    uint64_t applied, n_restores, n_keys;
    struct model_counts counters;
    bool is_applying; /* then the counters include a part of an entry */
};

struct audit_point audit_before_turn(const struct node *n);
/* In `sim-tiny`: each count equals the sum of what it counts and keeps to its limit, the metrics
 * agree with the entries that were applied, and the index is sound. */
void audit_after_turn(const struct node *n, const struct audit_point *before);
/* Let the world come to rest. Each member must then hold what the model has, and nothing else. */
void audit_at_rest(struct sim *s);

#endif
