/* ranks.h - worlds with leader priorities, and with learners that are to be promoted.
 *
 * What        With --ranks, in any kind of world but --mistakes, each member has a priority, and the
 *             operator marks most new learners. Some of those are mistyped, and never start.
 *             Beside all other judges, these promises hold:
 *             - A learner gets a vote only if the operator asked for that, or if it is marked and
 *               has applied its own addition.
 *             - When the faults are over, every marked learner that runs becomes a voter, a voter of
 *               the highest priority leads, and it stays.
 *             - A preferred member that fails whenever it leads gets the leadership ever more rarely.
 *             - Under faults that stay, gray.h asks as much as without priorities, but allows
 *               handovers to a higher priority. A witness leads only if no other member is sound.
 * Callers     run.c, client.c, node.c, gray.c, model.c.
 * Thread      one.
 * Invariants  Without --ranks nothing here draws a number, so a seed gives the same world.
 */
#ifndef TESTS_SIM_RANKS_H
#define TESTS_SIM_RANKS_H

#include "tests/sim/sim.h"

int ranks_preference(const struct node *n);
/* The operator is about to ask for `change`, which concerns `who`. */
void ranks_asking(struct node *who, struct member_change *change);
/* A committed entry gives learner `id` a vote. */
void ranks_promoted(struct sim *s, uint64_t id);
/* Run a world without faults until its leader and its voters are as promised. False: they are not. */
bool ranks_settle(struct sim *s);
/* At the end of a world that has healed. */
void ranks_run(struct sim *s);

#endif
