/* fuzz_index.c - the key index against a list of all changes.
 *
 * The input is a program. One instruction can change hundreds of keys in order, so that a few bytes
 * fill leaves, split them and join them again. A key is a stem and a number.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/ordered.h"
#include "base/text.h"
#include "engine/index.h"

#define WORK_MAX 60000u /* changes made or looked at; the rest of a longer program is ignored */
#define STEM_BYTES_MAX 1100u

enum instruction { SET_STEM, PUT, DELETE, LEAP, COMPACT, STEP, REBUILD, READ, N_INSTRUCTIONS };

struct change {
    struct slice key;
    struct key_version v;
    struct change *before; /* of the same key */
    struct change *next;   /* in time */
};

struct machine {
    struct slice input;
    struct index *index;
    struct arena *arena;
    struct ordered keys; /* the newest struct change of each */
    struct change *first, **end;
    struct rev now;
    int64_t compacted;
    uint8_t stem[STEM_BYTES_MAX];
    size_t stem_len;
    size_t work;
};

static unsigned take_byte(struct machine *m)
{
    if (m->input.len == 0) {
        return 0;
    }
    m->input.len--;
    return *m->input.data++;
}

static unsigned take_number(struct machine *m)
{
    unsigned high = take_byte(m);
    return high << 8 | take_byte(m);
}

static int64_t take_revision(struct machine *m)
{
    int64_t revision = m->now.main - take_number(m);
    return revision > m->compacted ? revision : m->compacted;
}

static struct slice make_key(struct machine *m, unsigned number, size_t n_zeros)
{
    size_t len = m->stem_len + 2 + n_zeros;
    uint8_t *key = memcpy(xarena_calloc(m->arena, len, 1), m->stem, m->stem_len);
    key[m->stem_len] = (uint8_t)(number >> 8);
    key[m->stem_len + 1] = (uint8_t)number;
    return slice_of(key, len);
}

static bool is_before(const void *change, const void *key)
{
    return slice_cmp(((const struct change *)change)->key, *(const struct slice *)key) < 0;
}

static const struct key_version *alive_at(const struct change *c, int64_t revision)
{
    while (c != NULL && c->v.mod.main > revision) {
        c = c->before;
    }
    return c == NULL || c->v.tombstone ? NULL : &c->v;
}

static void change_key(struct machine *m, struct slice key, bool deletes)
{
    struct ordered_cursor at = ordered_seek(&m->keys, is_before, &key);
    struct change *before = ordered_get(&at);
    before = before != NULL && slice_eq(before->key, key) ? before : NULL;
    const struct key_version *old = alive_at(before, INDEX_LATEST);
    m->work++;
    if (deletes && old == NULL) {
        return;
    }
    m->now.sub++;
    struct change *c = xarena_alloc(m->arena, sizeof(*c));
    *c = (struct change){key, {.mod = m->now, .tombstone = deletes}, before, NULL};
    if (deletes) {
        index_tombstone(m->index, key, m->now);
    } else {
        c->v.create_revision = old == NULL ? m->now.main : old->create_revision;
        c->v.version = old == NULL ? 1 : old->version + 1;
        c->v.kv_bytes = (uint32_t)m->work;
        c->v.lease = (int64_t)(m->work % 3) - 1;
        index_put(m->index, key, &c->v);
    }
    if (before != NULL) {
        ordered_remove(&m->keys, at);
        at = ordered_seek(&m->keys, is_before, &key);
    }
    ordered_insert(&m->keys, at, c);
    *m->end = c;
    m->end = &c->next;
}

/* The numbers wrap around, so the stride gives rising, falling and scattered orders. */
static void change_keys(struct machine *m, bool deletes)
{
    unsigned number = take_number(m);
    unsigned stride = take_number(m);
    unsigned n = take_number(m) % 1024;
    unsigned n_zeros = take_byte(m);
    unsigned repeat_every = take_byte(m);
    m->now = (struct rev){m->now.main + 1, -1};
    for (unsigned i = 1; i <= n; i++, number += stride) {
        struct slice key = make_key(m, number, n_zeros);
        change_key(m, key, deletes);
        if (repeat_every != 0 && i % repeat_every == 0) {
            m->now = (struct rev){m->now.main + 1, -1};
            change_key(m, key, false);
        }
    }
}

/* Keep the beginning of the stem, and fill up its new length with one byte. */
static void set_stem(struct machine *m)
{
    m->stem_len = take_number(m) % STEM_BYTES_MAX;
    size_t kept = take_number(m) % (m->stem_len + 1);
    memset(m->stem + kept, (int)take_byte(m), m->stem_len - kept);
}

static void rebuild(struct machine *m)
{
    index_destroy(&m->index);
    m->index = index_create();
    index_restore_begin(m->index);
    for (const struct change *c = m->first; c != NULL; c = c->next) {
        index_restore_put(m->index, c->key, &c->v);
        m->work++;
    }
    index_restore_end(m->index);
}

static bool is_same(const struct key_version *a, const struct key_version *b)
{
    return rev_cmp(a->mod, b->mod) == 0 && a->create_revision == b->create_revision &&
           a->version == b->version && a->kv_bytes == b->kv_bytes && a->tombstone == b->tombstone &&
           a->lease == b->lease;
}

static void compare(struct machine *m, struct slice from, struct slice to, int64_t revision)
{
    struct index_cursor cursor;
    struct slice key;
    struct key_version got;
    int64_t n = 0;
    index_check(m->index);
    m->work += m->keys.n;
    index_cursor_init(&cursor, m->index, from, to, revision);
    for (struct ordered_cursor at = ordered_seek(&m->keys, is_before, &from);; ordered_next(&at)) {
        const struct change *c = ordered_get(&at);
        if (c == NULL || (to.data != NULL && !is_before(c, &to))) {
            break;
        }
        const struct key_version *want = alive_at(c, revision);
        ASSERT(index_get(m->index, c->key, revision, &got) == (want != NULL));
        if (want != NULL) {
            ASSERT(is_same(&got, want));
            ASSERT(index_cursor_next(&cursor, &key, &got));
            ASSERT(slice_eq(key, c->key));
            ASSERT(is_same(&got, want));
            n++;
        }
    }
    ASSERT(!index_cursor_next(&cursor, &key, &got));
    ASSERT(index_count(m->index, from, to, revision) == n);
    index_cursor_deinit(&cursor);
}

static void execute(struct machine *m, unsigned instruction)
{
    if (instruction == SET_STEM) {
        set_stem(m);
    } else if (instruction == PUT || instruction == DELETE) {
        change_keys(m, instruction == DELETE);
    } else if (instruction == LEAP) {
        m->now.main += (int64_t)UINT32_MAX - take_byte(m);
    } else if (instruction == COMPACT) {
        m->compacted = take_revision(m);
        index_compact_begin(m->index, m->compacted);
    } else if (instruction == STEP) {
        (void)index_compact_step(m->index, take_number(m));
    } else if (instruction == REBUILD) {
        rebuild(m);
    } else {
        struct slice from = make_key(m, take_number(m), 0);
        struct slice to = make_key(m, take_number(m), 0);
        compare(m, from, to, take_revision(m));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct machine m = {.input = slice_of(data, size), .now = {1, 0}};
    m.index = index_create();
    m.arena = xarena_create(1u << 16);
    m.end = &m.first;
    for (; m.input.len > 0 && m.work < WORK_MAX; m.work += 100) {
        execute(&m, take_byte(&m) % N_INSTRUCTIONS);
    }
    const struct slice none = {0};
    compare(&m, none, none, m.compacted);
    /* A compaction beyond the last change leaves nothing but the live keys. */
    index_compact_begin(m.index, m.now.main + 1);
    ASSERT(index_compact_step(m.index, SIZE_MAX));
    compare(&m, none, none, INDEX_LATEST);
    struct index_stats stats = index_stats(m.index);
    ASSERT(stats.keys == stats.live_keys);
    ASSERT(stats.old_versions == 0);
    index_destroy(&m.index);
    ordered_deinit(&m.keys);
    arena_destroy(&m.arena);
    return 0;
}
