/* shortcuts.h - the judges of answers that need no quorum (docs/internals/shortcuts.md), and the
 * worlds that use them most.
 *
 * What        With --single, a cluster keeps shrinking to one member and growing again. Some of its
 *             members take long for each step of an entry, so that changes of membership, reads,
 *             renewals, health checks and permission checks fall into the pauses. Entries pause
 *             only in sim-tiny.
 * Callers     tests/sim.
 * Thread      one.
 */
#ifndef TESTS_SIM_SHORTCUTS_H
#define TESTS_SIM_SHORTCUTS_H

#include "tests/sim/sim.h"

/* Before sim_run: a world of --single. */
void shortcuts_make_world(struct sim *s);

/* After each turn of a member. If it has paused an entry, this decides how long that step took. */
void shortcuts_observe(struct node *n);

/* A member that reads without a round must not tell others of a commit that it has not applied. */
void shortcuts_judge_send(struct node *n, const struct raft_message *message);

/* A linearizable read or health check is answered now. `acked_index` is the last entry that any
 * client had been told of when the call began. */
void shortcuts_judge_read(struct node *n, uint64_t acked_index, const char *call);

/* Print how often the shortcuts were used. Returns false if so many worlds should have used one
 * that none did. */
bool shortcuts_report(const struct stats *stats, uint64_t n_worlds);

#endif
