/* keys.c - see keys.h. */
#include "tests/sim/keys.h"

#include <stdio.h>

#include "base/assert.h"

static int compare(const struct key_name *name, ProtobufCBinaryData key)
{
    return slice_cmp(slice_of(name->data, name->len), slice_of(key.data, key.len));
}

/* How many of the first `n` keys are below `key`. */
static uint32_t rank(const struct keys *keys, uint32_t n, ProtobufCBinaryData key)
{
    uint32_t low = 0;
    for (uint32_t high = n; low < high;) {
        uint32_t middle = (low + high) / 2;
        if (compare(&keys->names[middle], key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void extend(struct key_name *name, size_t len, struct rng *rng)
{
    static const uint8_t alphabet[] = {0, 1, '/', 'a', 'b', 0x80, 0xff};
    while (name->len < len) {
        name->data[name->len++] = alphabet[rng_below(rng, sizeof(alphabet))];
    }
}

/* The next family's prefix, which often shares a part of the last one. */
static void draw_stem(struct key_name *stem, struct rng *rng)
{
    static const size_t lengths[] = {1, 1, 1, 2, 2, 3, 7, 9, 15, 20, 22, 24, 30, 100};
    size_t len = lengths[rng_below(rng, ARRAY_LEN(lengths))];
    if (stem->len == 0 || rng_chance(rng, 500)) {
        *stem = (struct key_name){1, {(uint8_t)rng_between(rng, 'b', 'y')}};
    }
    stem->len = rng_between(rng, 1, stem->len < len ? stem->len : len);
    extend(stem, len, rng);
}

static void draw_families(struct keys *keys, struct rng *rng)
{
    struct key_name stem = {0};
    uint64_t family_size = rng_between(rng, 4, 60);
    uint64_t suffix_max = rng_chance(rng, 700) ? 3 : 12;
    for (uint32_t n = 0; n < ARRAY_LEN(keys->names);) {
        if (n == 0 || rng_below(rng, family_size) == 0) {
            draw_stem(&stem, rng);
        }
        struct key_name name = stem;
        extend(&name, stem.len + rng_between(rng, 0, suffix_max), rng);
        ProtobufCBinaryData key = {name.len, name.data};
        uint32_t at = rank(keys, n, key);
        if (at == n || compare(&keys->names[at], key) != 0) {
            memmove(&keys->names[at + 1], &keys->names[at], (n++ - at) * sizeof(name));
            keys->names[at] = name;
        }
    }
}

void keys_init(struct keys *keys, struct rng *rng)
{
    if (SIM_TINY) {
        draw_families(keys, rng);
        return;
    }
    for (unsigned i = 0; i < ARRAY_LEN(keys->names); i++) {
        struct key_name *name = &keys->names[i];
        name->len = (size_t)snprintf((char *)name->data, sizeof(name->data), "k%02u", i);
    }
}

ProtobufCBinaryData keys_name(const struct keys *keys, uint32_t number)
{
    ASSERT(number < ARRAY_LEN(keys->names));
    return (ProtobufCBinaryData){keys->names[number].len, (uint8_t *)keys->names[number].data};
}

struct key_span keys_span(const struct keys *keys, ProtobufCBinaryData key,
                          ProtobufCBinaryData range_end)
{
    uint32_t first = rank(keys, SIM_KEYS, key);
    if (range_end.len == 0) {
        bool exists = first < SIM_KEYS && compare(&keys->names[first], key) == 0;
        return (struct key_span){first, first + exists};
    }
    bool is_open = range_end.len == 1 && range_end.data[0] == 0;
    return (struct key_span){first, is_open ? SIM_KEYS : rank(keys, SIM_KEYS, range_end)};
}

static ProtobufCBinaryData draw_bound(const struct keys *keys, struct rng *rng, uint64_t number)
{
    ProtobufCBinaryData key = keys_name(keys, number < SIM_KEYS ? (uint32_t)number : SIM_KEYS);
    key.len = rng_chance(rng, 100) ? rng_between(rng, 1, key.len) : key.len;
    return key;
}

void keys_draw(const struct keys *keys, struct rng *rng, ProtobufCBinaryData *key,
               ProtobufCBinaryData *range_end)
{
    const ProtobufCBinaryData unbounded = {1, (uint8_t *)""};
    uint64_t first = rng_below(rng, SIM_KEYS);
    uint64_t shape = rng_below(rng, 20);
    *key = shape == 0 ? unbounded : draw_bound(keys, rng, first);
    if (shape < 2) {
        *range_end = unbounded;
    } else if (shape < 6) {
        *range_end = (ProtobufCBinaryData){0};
    } else {
        *range_end = draw_bound(keys, rng, first + rng_below(rng, SIM_KEYS / 3));
    }
}
