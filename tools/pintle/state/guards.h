/* guards.h - the checks that the keeper makes in each round (round.h), in this order.
 *
 * What        Each guard keeps one promise of `pintle up`, and has a file of its name.
 * Callers     keeper.c.
 * Thread      that of the round.
 * Source      tools/pintle/up/README.md has the promise that each of them keeps.
 */
#ifndef TOOLS_PINTLE_STATE_GUARDS_H
#define TOOLS_PINTLE_STATE_GUARDS_H

#include "tools/pintle/state/round.h"

extern const struct guard guard_follow;
extern const struct guard guard_succession;
extern const struct guard guard_access;
extern const struct guard guard_settings;
extern const struct guard guard_alarms;
extern const struct guard guard_custody;
extern const struct guard guard_applications;
extern const struct guard guard_adopted;

#endif
