/* value.c - the limits of a run, scalars and collections. */
#include <math.h>

#include "api/kube/cel/library.h"

#define UNINDEXED_KEYS_MAX 8u
#define DESCRIPTION_BYTES_MAX 1024u /* of a value within a message */

bool cel_step(struct cel_run *run, uint64_t steps)
{
    run->steps = cel_cost_add(run->steps, steps);
    if (run->steps > CEL_STEPS_MAX || arena_used(run->arena) > CEL_ARENA_BYTES_MAX) {
        run->exhausted = true;
    }
    return !run->exhausted;
}

bool cel_reserve(struct cel_run *run, uint64_t bytes)
{
    if (cel_cost_add(arena_used(run->arena), bytes) > CEL_ARENA_BYTES_MAX) {
        run->exhausted = true;
    }
    return !run->exhausted;
}

bool cel_descend(struct cel_run *run)
{
    if (!cel_step(run, run->depth < CEL_DEPTH_MAX ? 1 : UINT64_MAX)) {
        return false;
    }
    run->depth++;
    return true;
}

struct cel_value cel_errorf(struct cel_run *run, const char *fmt, ...)
{
    const char *message;
    STR_FORMAT_ARGUMENTS(message, run->arena, fmt);
    return cel_error(message);
}

struct cel_value cel_some(struct cel_run *run, struct cel_value v)
{
    return v.kind == CEL_ERROR ? v : cel_opaque(run, CEL_OPTIONAL, &v, sizeof v);
}

struct cel_value cel_opaque(struct cel_run *run, enum cel_kind kind, const void *data, size_t size)
{
    return (struct cel_value){.kind = kind,
                              .opaque = memcpy(xarena_alloc(run->arena, size), data, size)};
}

const char *cel_type_name(struct cel_value v)
{
    return v.kind == CEL_OBJECT ? v.collection->type->name : cel_types[v.kind].name;
}

uint64_t cel_size(struct cel_value v)
{
    if (cel_kind_in(v.kind, CEL_COLLECTIONS)) {
        return v.collection->source != NULL ? v.collection->source->len : v.collection->n;
    }
    if (v.kind != CEL_STRING) {
        return v.kind == CEL_BYTES ? v.text.len : 1;
    }
    uint64_t n = 0;
    for (size_t i = 0; i < v.text.len; i++) {
        n += (v.text.data[i] & 0xc0) != 0x80;
    }
    return n;
}

struct cel_value cel_take_string(struct cel_run *run, struct bytes *b)
{
    size_t len = b->len;
    if (!cel_reserve(run, len) || !cel_step(run, len / CEL_BYTES_PER_STEP)) {
        bytes_deinit(b);
        return cel_error(CEL_TOO_COSTLY);
    }
    return cel_string(slice_of(str_take_bytes(run->arena, b), len));
}

const char *cel_c_string(struct cel_run *run, struct slice text)
{
    char *copy = str_of_slice(run->arena, text);
    for (size_t i = strlen(copy); i < text.len; i += strlen(copy + i)) {
        copy[i] = '\x01';
    }
    return copy;
}

const char *cel_describe(struct cel_run *run, struct cel_value v)
{
    struct cel_value s = cel_to_string(run, v);
    if (s.kind != CEL_STRING) {
        return cel_type_name(v);
    }
    s.text.len = s.text.len < DESCRIPTION_BYTES_MAX ? s.text.len : DESCRIPTION_BYTES_MAX;
    return cel_c_string(run, s.text);
}

struct slice cel_key_bytes(struct cel_value key, uint8_t buffer[CEL_KEY_BYTES])
{
    if (key.kind == CEL_STRING) {
        return key.text;
    }
    if (key.kind == CEL_DOUBLE && key.real == trunc(key.real) && key.real >= -0x1p63 &&
        key.real < 0x1p64) {
        key = key.real < 0 ? cel_int((int64_t)key.real) : cel_uint((uint64_t)key.real);
    }
    uint64_t bits = key.kind == CEL_BOOL ? key.boolean : key.kind == CEL_NULL ? 0 : key.natural;
    buffer[0] = 0xff; /* no string starts so */
    buffer[1] = (uint8_t)(key.kind == CEL_INT && key.integer >= 0 ? CEL_UINT : key.kind);
    memcpy(buffer + 2, &bits, sizeof bits);
    memcpy(buffer + 2 + sizeof bits, &key.nanos, sizeof key.nanos);
    return slice_of(buffer, CEL_KEY_BYTES);
}

struct cel_value cel_collection_new(struct cel_run *run, const struct cel_type *type)
{
    struct cel_collection *c = xarena_alloc(run->arena, sizeof *c);
    *c = (struct cel_collection){.type = type, .index.arena = run->arena};
    return (struct cel_value){.kind = type->kind, .collection = c};
}

static struct cel_value *grown(struct arena *a, const struct cel_collection *c,
                               const struct cel_value *old)
{
    struct cel_value *values = xarena_alloc(a, c->capacity * sizeof *values);
    return c->n > 0 ? memcpy(values, old, c->n * sizeof *values) : values;
}

void cel_append(struct cel_run *run, struct cel_value list, struct cel_value item)
{
    struct cel_collection *c = list.collection;
    if (c->n == c->capacity) {
        c->capacity = c->source != NULL ? c->source->len : 2 * c->n + 2;
        c->items = grown(run->arena, c, c->items);
        c->keys = list.kind != CEL_LIST ? grown(run->arena, c, c->keys) : NULL;
    }
    c->items[c->n++] = item;
    cel_step(run, 1);
}

void cel_insert(struct cel_run *run, struct cel_value map, struct cel_value key,
                struct cel_value item)
{
    struct cel_collection *c = map.collection;
    cel_append(run, map, item);
    c->keys[c->n - 1] = key;
    if (c->n <= UNINDEXED_KEYS_MAX) {
        return;
    }
    for (uintptr_t i = c->index.n > 0 ? c->n - 1 : 0; i < c->n; i++) {
        struct slice bytes =
            c->keys[i].kind == CEL_STRING
                ? c->keys[i].text
                : cel_key_bytes(c->keys[i], xarena_alloc(run->arena, CEL_KEY_BYTES));
        dict_put(&c->index, bytes, (const void *)(i + 1));
    }
}

bool cel_find(struct cel_run *run, struct cel_value map, struct cel_value key,
              struct cel_value *out)
{
    const struct cel_collection *c = cel_open(run, map);
    uint8_t buffers[2][CEL_KEY_BYTES];
    struct slice bytes = cel_key_bytes(key, buffers[0]);
    cel_step(run, 1 + bytes.len / CEL_BYTES_PER_STEP);
    uintptr_t place = c->index.n > 0 ? (uintptr_t)dict_get(&c->index, bytes) : c->n;
    while (place > 0 && !slice_eq(bytes, cel_key_bytes(c->keys[place - 1], buffers[1]))) {
        place--;
    }
    if (place > 0) {
        *out = c->items[place - 1];
        return true;
    }
    return c->supply != NULL && key.kind == CEL_STRING && c->supply(run, c->context, key.text, out);
}
