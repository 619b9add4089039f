/* arena_adopt.h - one arena takes over what another thread has allocated in a second one.
 *
 * What        The memory stays where it is, and is freed with the first arena.
 * Callers     api/etcd.
 * Thread      the owner's of both. Defined in arena.c.
 */
#ifndef BASE_ARENA_ADOPT_H
#define BASE_ARENA_ADOPT_H

#include <stdbool.h>

#include "base/arena.h"

/* `other` was created without a first chunk, and is empty afterwards. false: its memory would
 * exceed the cap of `a`, and nothing has changed. */
bool arena_adopt(struct arena *a, struct arena *other);

#endif
