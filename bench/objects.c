/* objects.c - see objects.h. For another kind of values, add a row to `generators`. */
#include "bench/objects.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "bench/fleet.h"

#define OBJECT_BYTES_MIN 4000u
#define OBJECT_BYTES_MAX 20000u
#define NAMESPACES 500u
enum { KEY = 1, PUT_VALUE = 2 };

struct value_generator {
    const char *name;
    /* Appends a value of about `n_bytes` to `out`. Each put has another `seed`. */
    void (*make)(uint64_t object, uint64_t seed, size_t n_bytes, struct bytes *out);
};

/* SplitMix64, by Steele, Lea and Flood. Neighboring states give unrelated numbers. */
static uint64_t next_random(uint64_t *state)
{
    *state += UINT64_C(0x9e3779b97f4a7c15);
    uint64_t x = *state;
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31);
}

static void make_random(uint64_t object, uint64_t seed, size_t n_bytes, struct bytes *out)
{
    (void)object;
    uint8_t *room = bytes_reserve(out, n_bytes + sizeof(uint64_t));
    for (size_t at = 0; at < n_bytes; at += sizeof(uint64_t)) {
        uint64_t word = next_random(&seed);
        memcpy(room + at, &word, sizeof(word));
    }
    out->len += n_bytes;
}

static const struct value_generator generators[] = {
    {"random", make_random},
};

void objects_init(struct objects *s, const struct options *o)
{
    *s = (struct objects){.n_objects = o->keys, .random = bench_now_ns()};
    for (size_t i = 0; i < ARRAY_LEN(generators); i++) {
        if (strcmp(generators[i].name, o->values) == 0) {
            s->generator = &generators[i];
        }
    }
    fleet_require(s->generator != NULL, "--values names no generator");
}

void objects_deinit(struct objects *s)
{
    bytes_deinit(&s->value);
    bytes_deinit(&s->request);
}

uint64_t objects_pick(struct objects *s)
{
    return next_random(&s->random) % s->n_objects;
}

/* As in a real cluster, the order of the keys is unrelated to the order of their creation. */
struct slice objects_get(struct objects *s, uint64_t object)
{
    static const char *const resources[] = {"pods", "configmaps", "secrets", "replicasets"};
    uint64_t state = object;
    const char *resource = resources[next_random(&state) % ARRAY_LEN(resources)];
    uint64_t team = next_random(&state) % NAMESPACES;
    char key[KEY_BYTES_MAX + 1];
    (void)snprintf(key, sizeof(key),
                   "/registry/%s/team-%" PRIu64 "/service-%010" PRIx64 "-%" PRIu64, resource, team,
                   next_random(&state) >> 24, object);
    bytes_reset(&s->request);
    wire_add_bytes(&s->request, KEY, slice_str(key));
    return bytes_slice(&s->request);
}

struct slice objects_put(struct objects *s, uint64_t object)
{
    uint64_t state = ~object;
    size_t n_bytes = OBJECT_BYTES_MIN +
                     (size_t)(next_random(&state) % (OBJECT_BYTES_MAX - OBJECT_BYTES_MIN + 1));
    bytes_reset(&s->value);
    s->generator->make(object, next_random(&s->random), n_bytes, &s->value);
    (void)objects_get(s, object); /* both requests begin with the key */
    wire_add_bytes(&s->request, PUT_VALUE, bytes_slice(&s->value));
    return bytes_slice(&s->request);
}
