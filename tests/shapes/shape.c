/* shape.c - see shape.h. */
#include "shape.h"

#include <assert.h>
#include <endian.h>
#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"

#define VALUES_BYTES (1u << 20)

struct shape_kind {
    const char *name;
    const char *prefix; /* if it is empty, one zero byte */
    void (*add_suffix)(struct bytes *key, uint32_t i);
    uint32_t value_bytes;
    uint32_t padding_min, padding_max;
};

static uint64_t scatter(uint64_t n)
{
    return random_next(&(struct random){n});
}

static void add_counter(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "%05u", i);
}

static void add_unpadded(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "%u", i);
}

static void add_countdown(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "%u", UINT32_MAX - i);
}

/* Each table has a name of another length, and its rows count from 0. */
static void add_row(struct bytes *key, uint32_t i)
{
    uint32_t table = i / 530;
    bytes_printf(key, "%03u%.*s/", table, (int)(table * 3 % 8), "_archive");
    bytes_add(key, &(uint32_t){htobe32(i % 530)}, sizeof(uint32_t));
}

static void add_pod(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "shop-%u/cart-%" PRIx64 "-%05" PRIx64, i / 250, scatter(i / 25) >> 24,
                 scatter(i) >> 44);
}

static void add_event(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "node-%u.%" PRIx64, i % 7, (UINT64_C(0x19) << 56) + UINT64_C(7654321) * i);
}

static void add_setting(struct bytes *key, uint32_t i)
{
    static const char *const names[] = {"", "/leader", "/config", "/members/1", "/members/2"};
    bytes_printf(key, "db%zu%s", i / ARRAY_LEN(names), names[i % ARRAY_LEN(names)]);
}

static void add_segment(struct bytes *key, uint32_t i)
{
    const uint64_t first_id = UINT64_C(450000000000000000);
    bytes_printf(key, "%" PRIu64 "/%" PRIu64 "/%u/state", first_id + i / 500, first_id + i / 3,
                 i % 3);
}

static void add_token(struct bytes *key, uint32_t i)
{
    for (uint64_t part = 0; part < 4; part++) {
        bytes_printf(key, "%016" PRIx64, scatter(part << 32 | i));
    }
}

static void add_time(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "%02u:%02u:%02u", i / 3600, i / 60 % 60, i % 60);
}

static void add_big_endian(struct bytes *key, uint32_t i)
{
    bytes_add(key, &(uint64_t){htobe64(i)}, sizeof(uint64_t));
}

static void add_little_endian(struct bytes *key, uint32_t i)
{
    bytes_add(key, &(uint64_t){htole64(i)}, sizeof(uint64_t));
}

/* Neighbours differ only in their number of trailing zero bytes. */
static void add_zeros(struct bytes *key, uint32_t i)
{
    bytes_add(key, &(uint32_t){htobe32(i / 4)}, sizeof(uint32_t));
    bytes_add(key, "\0\0\0", i % 4);
}

/* Each key is a prefix of the next. */
static void add_path(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "%u", i / 140);
    for (uint32_t depth = i % 140; depth > 0; depth--) {
        bytes_add_str(key, "/sub");
    }
}

static void add_query(struct bytes *key, uint32_t i)
{
    bytes_printf(key, "%05u?%*s", i, i % 397 == 396 ? UINT16_MAX : (int)(i % 9), "");
}

/* The long paddings lie around the lengths at which the index stores a prefix in another way. */
static const struct shape_kind kinds[] = {
    {"rows of tables", "t", add_row, 16, 0, 7},
    {"counters", "k", add_counter, 4, 0, 15},
    {"numbers without padding", "~", add_unpadded, 1, 0, 7},
    {"a countdown", "newest/", add_countdown, 8, 0, 7},
    {"pods", "/registry/pods/", add_pod, 2000, 0, 0},
    {"events", "/registry/events/kube-system/", add_event, 500, 0, 0},
    {"settings", "/service/", add_setting, 200, 0, 0},
    {"segments", "meta/segments/", add_segment, 100, 0, 0},
    {"tokens", "/secrets/tokens/", add_token, 900, 0, 0},
    {"times", "audit/2030-06-01T", add_time, 20, 0, 7},
    {"big-endian numbers", "", add_big_endian, 8, 0, 7},
    {"little-endian numbers", "inode\xfd", add_little_endian, 70, 0, 0},
    {"trailing zeros", "\xff", add_zeros, 0, 0, 7},
    {"nested paths", "home/", add_path, 8, 0, 7},
    {"a long prefix", "m", add_counter, 8, 50, 58},
    {"a very long prefix", "p", add_unpadded, 8, 504, 513},
    {"long keys", "y", add_counter, 8, 506, 1030},
    {"a few huge keys", "url/", add_query, 8, 0, 7},
};
static_assert(ARRAY_LEN(kinds) == N_SHAPES, "the header counts the shapes");

struct shape shape_choose(struct random *r, uint32_t number, uint32_t n_keys)
{
    const struct shape_kind *k = &kinds[number];
    uint32_t share = VALUES_BYTES / n_keys;
    return (struct shape){
        .kind = k,
        .padding = k->padding_min + random_below(r, k->padding_max - k->padding_min + 1),
        .value_bytes = k->value_bytes < share ? k->value_bytes : share,
    };
}

const char *shape_name(const struct shape *s)
{
    return s->kind->name;
}

struct slice shape_prefix(const struct shape *s, struct arena *a)
{
    const char *text = s->kind->prefix;
    size_t len = text[0] == '\0' ? 1 : strlen(text);
    uint8_t *prefix = memcpy(xarena_alloc(a, len + s->padding), text, len);
    memset(prefix + len, text[len - 1], s->padding);
    return slice_of(prefix, len + s->padding);
}

struct slice shape_key(const struct shape *s, struct arena *a, uint32_t number)
{
    struct slice prefix = shape_prefix(s, a);
    struct bytes key = {0};
    bytes_add(&key, prefix.data, prefix.len);
    s->kind->add_suffix(&key, number);
    struct slice copy = slice_of(memcpy(xarena_alloc(a, key.len), key.data, key.len), key.len);
    bytes_deinit(&key);
    return copy;
}

struct slice shape_value(const struct shape *s, struct arena *a, struct random *r)
{
    /* Near these sizes a record gets a longer length field, a page of its own, or another page. */
    static const uint32_t edges[] = {128, 128, 2048, 2048, 2048, 4096, 4096, 16384, 65536};
    uint32_t len = random_below(r, 2 * s->value_bytes + 1);
    if (random_in(r, 8)) {
        len = edges[random_below(r, ARRAY_LEN(edges))];
        len -= random_below(r, 128);
    }
    uint64_t *words = xarena_alloc(a, len + sizeof(*words));
    /* Half of the values have only 16 different bytes, so that a store can compress them. */
    uint64_t mask = len % 2 == 0 ? UINT64_MAX : UINT64_C(0x8787878787878787);
    for (size_t i = 0; i * sizeof(*words) < len; i++) {
        words[i] = random_next(r) & mask;
    }
    return slice_of(words, len);
}
