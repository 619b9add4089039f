/* shape.h - keys and values as the clients of a store write them.
 *
 * What        A shape numbers its keys in the order in which its client creates them. For some
 *             shapes that is the order of the keys, for some the reverse, and for some neither.
 * Callers     tests/shapes.   Thread  the arena's.
 */
#ifndef TESTS_SHAPES_SHAPE_H
#define TESTS_SHAPES_SHAPE_H

#include "base/arena.h"
#include "base/slice.h"
#include "random.h"

#define N_SHAPES 18u
#define SHAPE_TABLES 0u /* rising keys, whose length changes every few hundred */

struct shape {
    const struct shape_kind *kind;
    uint32_t padding;     /* bytes by which the prefix is lengthened */
    uint32_t value_bytes; /* on average */
    uint32_t n_created;   /* keys with lower numbers have been written */
    uint32_t n_consumed;  /* keys with lower numbers have left the queue */
};

/* `number` is below N_SHAPES. Values are short enough for `n_keys` of them to take about 1 MiB. */
struct shape shape_choose(struct random *r, uint32_t number, uint32_t n_keys);
const char *shape_name(const struct shape *s);
/* What all keys of the shape begin with. */
struct slice shape_prefix(const struct shape *s, struct arena *a);
struct slice shape_key(const struct shape *s, struct arena *a, uint32_t number);
struct slice shape_value(const struct shape *s, struct arena *a, struct random *r);

#endif
