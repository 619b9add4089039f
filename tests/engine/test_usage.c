/* test_usage.c - the walk and its rows against a model, with writes and compaction between steps. */
#include "engine/usage.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/text.h"
#include "base/wire.h"
#include "engine/index_sizes.h"

#define N_KEYS 300u
#define CHANGES_MAX 400u
#define N_SEEDS 150u

struct key {
    struct slice name;
    struct key_version changes[CHANGES_MAX];
    size_t n_changes, n_passed;
    struct key_sizes counted;
};

struct model {
    struct arena *arena;
    uint64_t random;
    struct index *index;
    int64_t revision, compacted;
    struct key keys[N_KEYS]; /* in order */
    size_t n_keys;
    struct slice prefix;
    size_t at;    /* the walk has left the keys below */
    bool is_done; /* with keys[at] too */
};

static uint32_t draw(struct model *m, size_t below)
{
    m->random = m->random * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)((m->random >> 33) % below);
}

static bool begins(struct slice name, struct slice prefix)
{
    return name.len >= prefix.len && slice_eq(slice_of(name.data, prefix.len), prefix);
}

static int by_name(const void *a, const void *b)
{
    return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

static struct slice draw_name(struct model *m)
{
    static const uint8_t letters[] = {'/', '/', '/', 'a', 'a', 'b', '.', 0, 0xff};
    static const size_t long_lengths[] = {250, 254, 255, 256, 600};
    size_t padding = draw(m, 12) == 0 ? long_lengths[draw(m, ARRAY_LEN(long_lengths))] : 0;
    size_t len = padding + 1 + draw(m, 7);
    uint8_t *name = xarena_alloc(m->arena, len);
    for (size_t i = 0; i < len; i++) {
        name[i] = i > 1 && i < padding ? 'x' : letters[draw(m, ARRAY_LEN(letters))];
    }
    return slice_of(name, len);
}

static void draw_keys(struct model *m)
{
    struct slice names[N_KEYS];
    for (size_t i = 0; i < N_KEYS; i++) {
        names[i] = draw_name(m);
    }
    qsort(names, N_KEYS, sizeof(*names), by_name);
    for (size_t i = 0; i < N_KEYS; i++) {
        if (i == 0 || !slice_eq(names[i], names[i - 1])) {
            m->keys[m->n_keys++].name = names[i];
        }
    }
}

static void write_key(struct model *m, struct key *key)
{
    if (key->n_changes == CHANGES_MAX) {
        return;
    }
    bool lives = key->n_changes > 0 && !key->changes[key->n_changes - 1].tombstone;
    struct key_version *v = &key->changes[key->n_changes++];
    v->mod.main = ++m->revision;
    v->tombstone = lives && draw(m, 4) == 0;
    if (v->tombstone) {
        index_tombstone(m->index, key->name, v->mod);
        return;
    }
    v->create_revision = v->mod.main;
    v->version = 1;
    v->kv_bytes = 1 + draw(m, draw(m, 20) == 0 ? 100000 : 50);
    index_put(m->index, key->name, v);
}

/* The key at the walk's position changes most. */
static void disturb(struct model *m)
{
    for (size_t n = draw(m, 4); n > 0; n--) {
        write_key(m, &m->keys[draw(m, 3) == 0 ? m->at : draw(m, m->n_keys)]);
    }
    if (draw(m, 60) == 0) {
        m->compacted += draw(m, (size_t)(m->revision - m->compacted) + 1);
        index_compact_begin(m->index, m->compacted);
    }
    (void)index_compact_step(m->index, draw(m, 100));
}

/* The next change of the key that the walk has not passed and compaction has left. */
static const struct key_version *take_change(const struct model *m, struct key *key)
{
    while (key->n_passed < key->n_changes) {
        const struct key_version *v = &key->changes[key->n_passed++];
        struct key_version held;
        if (index_version_at(m->index, key->name, v->mod.main, &held) &&
            held.mod.main == v->mod.main) {
            return v;
        }
    }
    return NULL;
}

static void leave_key(struct model *m)
{
    if (!m->is_done && begins(m->keys[m->at].name, m->prefix)) {
        assert_null(take_change(m, &m->keys[m->at]));
    }
    m->at++;
    m->is_done = false;
}

static void add(struct key_sizes *to, struct key_sizes more)
{
    *to = (struct key_sizes){to->keys + more.keys, to->live_bytes + more.live_bytes,
                             to->old_versions + more.old_versions,
                             to->history_bytes + more.history_bytes};
}

static void check_visit(void *arg, struct slice name, const struct key_sizes *sizes)
{
    struct model *m = arg;
    assert_true(begins(name, m->prefix));
    while (!slice_eq(m->keys[m->at].name, name)) {
        leave_key(m);
        assert_true(m->at < m->n_keys);
    }
    assert_false(m->is_done);
    struct key *key = &m->keys[m->at];
    struct key_sizes wanted = {0};
    for (uint64_t i = 0; i < sizes->old_versions + sizes->keys; i++) {
        const struct key_version *v = take_change(m, key);
        assert_non_null(v);
        m->is_done = key->n_passed == key->n_changes;
        size_t deletion_bytes = 1 + wire_varint_size(name.len) + name.len;
        add(&wanted,
            m->is_done && !v->tombstone
                ? (struct key_sizes){1, v->kv_bytes, 0, 0}
                : (struct key_sizes){0, 0, 1, v->tombstone ? deletion_bytes : v->kv_bytes});
    }
    assert_memory_equal(sizes, &wanted, sizeof(wanted));
    add(&key->counted, wanted);
}

/* --- rows --- */

static struct slice name_of(const Pintlepb__UsageRow *row)
{
    return slice_of(row->prefix.data, row->prefix.len);
}

static bool holds(struct slice row, bool is_key, struct slice key)
{
    return is_key ? slice_eq(key, row) : begins(key, row);
}

static size_t row_for(const Pintlepb__UsageResponse *result, struct slice key)
{
    size_t best = result->n_rows;
    for (size_t i = 0; i < result->n_rows; i++) {
        const Pintlepb__UsageRow *row = result->rows[i];
        if (holds(name_of(row), row->is_key, key) &&
            (best == result->n_rows || row->prefix.len > result->rows[best]->prefix.len)) {
            best = i;
        }
    }
    return best;
}

static uint64_t bytes_below(const struct model *m, struct slice row, bool is_key)
{
    uint64_t bytes = 0;
    for (const struct key *key = m->keys; key < m->keys + m->n_keys; key++) {
        if (holds(row, is_key, key->name)) {
            bytes += key->counted.live_bytes + key->counted.history_bytes;
        }
    }
    return bytes;
}

static void assert_counts(const Pintlepb__UsageCounts *counts, struct key_sizes wanted)
{
    assert_int_equal(counts->keys, wanted.keys);
    assert_int_equal(counts->live_bytes, wanted.live_bytes);
    assert_int_equal(counts->old_versions, wanted.old_versions);
    assert_int_equal(counts->history_bytes, wanted.history_bytes);
}

/* No level of the key below its row is larger than the smallest row. */
static void check_nothing_large_is_folded(const struct model *m, struct slice key, size_t row_len,
                                          size_t depth, uint64_t smallest_row)
{
    size_t end_max = m->prefix.len + USAGE_NAME_BYTES_MAX;
    for (size_t end = m->prefix.len + 1; end <= key.len && end <= end_max && depth > 0; end++) {
        bool is_prefix = end == end_max || (key.data[end - 1] == '/' && end > m->prefix.len + 1);
        if (is_prefix || end == key.len) {
            depth--;
            assert_true(end <= row_len ||
                        bytes_below(m, slice_of(key.data, end), !is_prefix) <= smallest_row);
        }
    }
}

static void check_rows(const struct model *m, const Pintlepb__UsageRequest *query,
                       const Pintlepb__UsageResponse *result)
{
    assert_true(result->n_rows <= query->limit + 1u);
    struct key_sizes *wanted = xarena_calloc(m->arena, result->n_rows + 1, sizeof(*wanted));
    struct key_sizes total = {0};
    uint64_t smallest_row = result->folded == 0 ? 0 : UINT64_MAX;
    for (size_t i = 0; i < result->n_rows; i++) {
        uint64_t bytes = bytes_below(m, name_of(result->rows[i]), result->rows[i]->is_key);
        assert_int_equal(result->rows[i]->is_rest, bytes != usage_bytes(result->rows[i]->counts));
        smallest_row = bytes < smallest_row ? bytes : smallest_row;
    }
    for (const struct key *key = m->keys; key < m->keys + m->n_keys; key++) {
        if (key->counted.keys + key->counted.old_versions > 0) {
            size_t row = row_for(result, key->name);
            assert_true(row < result->n_rows);
            add(&wanted[row], key->counted);
            add(&total, key->counted);
            check_nothing_large_is_folded(m, key->name, result->rows[row]->prefix.len, query->depth,
                                          smallest_row);
        }
    }
    assert_counts(result->total, total);
    for (size_t i = 0; i < result->n_rows; i++) {
        assert_counts(result->rows[i]->counts, wanted[i]);
        assert_true(i == 0 || usage_bytes(result->rows[i]->counts) <=
                                  usage_bytes(result->rows[i - 1]->counts));
    }
}

/* A second walk takes the same steps as the one inside `usage`, and shows what that one sees. */
static void run(uint64_t seed)
{
    struct arena *arena = xarena_create(sizeof(struct model));
    struct model *m = xarena_calloc(arena, 1, sizeof(*m));
    m->arena = arena;
    m->random = seed;
    m->index = index_create();
    draw_keys(m);
    for (size_t n = draw(m, 3000); n > 0; n--) {
        write_key(m, &m->keys[draw(m, 2) == 0 ? draw(m, 10) * m->n_keys / 10 : draw(m, m->n_keys)]);
    }
    struct slice some = m->keys[draw(m, m->n_keys)].name;
    m->prefix = slice_of(some.data, draw(m, 2) == 0 ? 0 : 1 + draw(m, some.len > 1 ? 2 : 1));
    Pintlepb__UsageRequest query = PINTLEPB__USAGE_REQUEST__INIT;
    query.prefix = (ProtobufCBinaryData){m->prefix.len, (uint8_t *)(uintptr_t)some.data};
    query.depth = 1 + draw(m, 4);
    query.limit = draw(m, 4) == 0 ? USAGE_ROWS_MAX : 1 + draw(m, 30);
    struct usage *usage = NULL;
    assert_int_equal(usage_create(&query, &usage, NULL), OK);
    struct size_walk walk = {.prefix = m->prefix, .visit = check_visit, .arg = m};
    for (bool has_more = true; has_more;) {
        disturb(m);
        size_t work = 4 + draw(m, draw(m, 8) == 0 ? 600 : 30);
        has_more = usage_step(usage, m->index, work);
        assert_int_equal(index_sizes_step(m->index, &walk, work), has_more);
    }
    while (m->at < m->n_keys) {
        leave_key(m);
    }
    check_rows(m, &query, usage_finish(usage));
    size_walk_deinit(&walk);
    usage_destroy(&usage);
    index_destroy(&m->index);
    arena_destroy(&arena);
}

static void the_walk_agrees_with_a_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= N_SEEDS; seed++) {
        run(seed);
    }
}

static void a_long_history_takes_many_steps(void **state)
{
    (void)state;
    const int64_t n_changes = INT64_C(10) * USAGE_STEP_WORK;
    struct index *index = index_create();
    for (int64_t i = 0; i < n_changes; i++) { /* steps also end inside a revision */
        const struct key_version v = {{2 + i / 3, i % 3}, 2, 1 + i, 10, false, 0};
        index_put(index, slice_str("hot"), &v);
    }
    const Pintlepb__UsageRequest query = PINTLEPB__USAGE_REQUEST__INIT;
    struct usage *usage = NULL;
    assert_int_equal(usage_create(&query, &usage, NULL), OK);
    size_t n_steps = 1;
    while (usage_step(usage, index, USAGE_STEP_WORK)) {
        n_steps++;
    }
    assert_in_range(n_steps, 10, 11);
    const Pintlepb__UsageResponse *result = usage_finish(usage);
    assert_int_equal(result->n_rows, 1);
    assert_true(result->rows[0]->is_key);
    uint64_t n_old = (uint64_t)n_changes - 1;
    assert_counts(result->rows[0]->counts, (struct key_sizes){1, 10, n_old, 10 * n_old});
    usage_destroy(&usage);
    index_destroy(&index);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_walk_agrees_with_a_model),
                                       cmocka_unit_test(a_long_history_takes_many_steps)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
