/* keys.h - the keys of one world, numbered in ascending order.
 *
 * In `sim` they are k00, k01 and so on. In `sim-tiny` each world draws families of keys with common
 * prefixes, from one byte to more than a leaf can hold. All keys lie between "a" and "z".
 */
#ifndef TESTS_SIM_KEYS_H
#define TESTS_SIM_KEYS_H

#include <protobuf-c/protobuf-c.h>

#include "base/rare.h"
#include "base/slice.h"
#include "tests/sim/random.h"

#define SIM_TINY THRESHOLD(false, true)
#define SIM_KEYS THRESHOLD(24u, 96u)
#define SIM_KEYS_UNUSED 4u /* follow the others, and only end ranges */
#define SIM_KEY_BYTES_MAX 128u

struct keys {
    struct key_name {
        size_t len;
        uint8_t data[SIM_KEY_BYTES_MAX];
    } names[SIM_KEYS + SIM_KEYS_UNUSED];
};

/* The keys numbered from `first` up to, but not including, `end`. */
struct key_span {
    uint32_t first, end;
};

void keys_init(struct keys *keys, struct rng *rng);
/* The result points into `keys`. */
ProtobufCBinaryData keys_name(const struct keys *keys, uint32_t number);
/* What a request's `key` and `range_end` select. */
struct key_span keys_span(const struct keys *keys, ProtobufCBinaryData key,
                          ProtobufCBinaryData range_end);
/* Draw a single key or a range. Its bounds need not be keys. */
void keys_draw(const struct keys *keys, struct rng *rng, ProtobufCBinaryData *key,
               ProtobufCBinaryData *range_end);

#endif
