/* episode.h - the life of a key space of one shape, as requests.
 *
 * What        The keys are created in their client's order, and then used as a queue, changed at
 *             random, revoked, read in pages, thinned out and compacted. There are enough of them
 *             to split and join the index's leaves, and for deletions and ranges to take several
 *             steps. Two episodes have enough for a tree of three levels: the import of many
 *             tables, and the last one, whose shape is random.
 * Callers     tests/engine/test_model.c, tests/oracle.   Thread  one.
 */
#ifndef TESTS_SHAPES_EPISODE_H
#define TESTS_SHAPES_EPISODE_H

#include "world.h"

#define N_EPISODES (N_SHAPES + 1)

/* Both functions keep the world up to date, and return false to end the episode. */
struct player {
    /* Carry out and check a range, put, deletion, transaction, compaction, grant or revocation. */
    bool (*send)(void *arg, const ProtobufCMessage *request);
    /* Between two phases, do whatever else is to be tested. The world has the episode's shape. */
    bool (*interlude)(void *arg);
    void *arg;
};

/* `number` is below N_EPISODES. This seeds the world's generator, and resets its arena. */
bool episode_play(struct world *w, const struct player *player, uint64_t seed, uint32_t number);
/* Delete all keys and their history, except for the lowest key. */
bool episode_clear(struct world *w, const struct player *player);

#endif
