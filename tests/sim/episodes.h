/* episodes.h - the ways in which the members of a whole cluster lose their data.
 *
 * What        The kinds of episode of losses.h. Each runs the world until its losses have happened and
 *             the members have had time to act on them. It may leave members down and wires cut.
 * Callers     tests/sim/losses.c.
 * Thread      one.
 */
#ifndef TESTS_SIM_EPISODES_H
#define TESTS_SIM_EPISODES_H

#include "tests/sim/sim.h"

/* Plays an episode of a random kind that suits the cluster, and counts it. */
void episodes_play(struct sim *s);
/* The name of kind `i` of SIM_EPISODE_KINDS. */
const char *episodes_name(size_t i);

/* The leader, if a client has been told of an entry that was committed after `since`; else NULL. */
struct node *episodes_serving(struct sim *s, uint64_t since);

#endif
