/* draw.h - seeded numbers for the property tests. PINTLE_SEED=n begins with seed n. */
#ifndef TESTS_RECOVERY_OFFSITE_DRAW_H
#define TESTS_RECOVERY_OFFSITE_DRAW_H

#include <stdlib.h>

#include "base/hash.h"

static inline uint64_t first_seed(void)
{
    const char *text = getenv("PINTLE_SEED");
    return text != NULL ? strtoull(text, NULL, 10) : 1;
}

/* A number below `bound`. */
static inline uint64_t draw(uint64_t *state, uint64_t bound)
{
    *state = hash64(state, sizeof(*state));
    return *state % bound;
}

#endif
