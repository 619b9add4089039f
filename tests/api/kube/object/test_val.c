/* test_val.c - trees, dictionaries and text. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/val_pool.h"
#include "api/kube/object/yaml.h"
#include "base/dict.h"

static int set_up(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int tear_down(void **state)
{
    arena_destroy((struct arena **)state);
    return 0;
}

static struct val *tree(struct arena *a, const char *yaml)
{
    const char *error = NULL;
    struct val *v = kube_yaml_parse(a, slice_str(yaml), &error);
    assert_non_null(v);
    return v;
}

static void equality_is_symmetric_and_agrees_with_the_hash(void **state)
{
    static const struct {
        const char *x, *y;
        bool equal, equivalent;
    } rows[] = {
        {"{a: 1, b: [2]}", "{b: [2.0], a: 1}", true, true},
        {"[1, 2]", "[2, 1]", false, false},
        {"{a: 1}", "{a: 1, b: 2}", false, false},
        {"{a: 1}", "{b: [], a: 1, c: null}", false, true},
        {"{a: [], b: 1}", "{b: 1, a: [1]}", false, false},
        {"{a: null}", "{b: null}", false, true},
        {"{a: '1'}", "{a: 1}", false, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct val *x = tree(*state, rows[i].x);
        const struct val *y = tree(*state, rows[i].y);
        assert_int_equal(val_equal(x, y), rows[i].equal);
        assert_int_equal(val_equal(y, x), rows[i].equal);
        assert_int_equal(val_equivalent(x, y), rows[i].equivalent);
        assert_int_equal(val_equivalent(y, x), rows[i].equivalent);
        assert_int_equal(val_hash(x) == val_hash(y), rows[i].equal);
    }
}

static void edits_leave_a_frozen_copy_alone(void **state)
{
    struct arena *a = *state;
    struct val *v = tree(a, "{a: text, b: {c: 1}}");
    struct val *frozen = val_freeze(v);
    val_set_int(a, v, "a.deep.er", 2);
    val_unset(v, "b.c");
    val_set_bool(a, v, "b.d", true);
    assert_true(val_equal(v, tree(a, "{a: {deep: {er: 2}}, b: {d: true}}")));
    arena_reset(a);
    assert_true(val_equal(frozen, tree(a, "{a: text, b: {c: 1}}")));
    free(frozen);
}

static void a_dict_and_a_map_agree_after_random_changes(void **state)
{
    struct arena *a = *state;
    struct dict dict = {0};
    struct val *map = val_new_map(a);
    unsigned seed = 1;
    for (int step = 0; step < 20000; step++) {
        const char *key = str_printf(a, "%d", rand_r(&seed) % 200);
        const struct val *held = val_get(map, key);
        if (rand_r(&seed) % 3 == 0) {
            assert_ptr_equal(dict_remove(&dict, slice_str(key)), val_remove(map, key));
        } else {
            const struct val *next = val_put(a, map, key, val_new_int(a, step));
            assert_ptr_equal(dict_put(&dict, slice_str(key), next), held);
        }
        assert_int_equal(dict.n, map->len);
    }
    const struct val *unsorted = val_clone(a, map);
    val_sort_keys(map);
    assert_true(val_equal(map, unsorted));
    VAL_EACH (member, map) {
        assert_true(member->next != NULL ? strcmp(member->key, member->next->key) < 0
                                         : member == map->last);
    }
    dict_deinit(&dict);
}

static void a_dict_makes_missing_values_and_keeps_their_keys(void **state)
{
    (void)state;
    struct dict dict = {0};
    char key[] = "a";
    for (int i = 0; i < 6; i++) {
        key[0] = "aabaac"[i];
        ++*(int *)dict_ensure(&dict, slice_str(key), sizeof(int));
    }
    assert_int_equal(*(int *)dict_get(&dict, slice_str("a")), 4);
    int n_visited = 0;
    DICT_EACH_VALUE (const int, count, &dict) {
        n_visited++;
        if (*count == 1) {
            break;
        }
    }
    assert_int_equal(n_visited, 2);
    dict_clear(&dict, free);
    assert_null(dict_get(&dict, slice_str("a")));
}

static void text_is_quoted_and_converted(void **state)
{
    assert_string_equal(str_quote(*state, "é\"\n\x01\xff\u00a0"), "\"é\\\"\\n\\x01\\xff\\u00a0\"");
    struct slice text = str_to_utf8(*state, slice_of("\xff\xfex\0\x3d\xd8\x00\xde", 8));
    assert_true(slice_eq(text, slice_str("x\U0001F600")));
    assert_false(str_unbase64(*state, slice_str("not base64"), BASE64_PADDED, &text));
    assert_int_equal(text.len, 3);
}

static void no_reader_sees_a_text_end_at_its_nul(void **state)
{
    struct arena *a = *state;
    const char *json = "{\"k\\u0000x\":\"v\\u0000x\"}";
    struct val *made = val_new_map(a);
    val_put_slice(a, made, slice_of("k\0x", 3), val_new_str(a, "v" VAL_NUL "x"));
    struct val_pool pool = {0};
    struct val *pooled = val_pool_freeze(&pool, made, NULL);
    const struct val *maps[] = {pooled, kube_json_parse(a, slice_str(json), NULL), tree(a, json),
                                made, val_copy(a, made)};
    for (size_t i = 0; i < ARRAY_LEN(maps); i++) {
        const struct val *member = val_get_slice(maps[i], slice_of("k\0x", 3));
        assert_string_equal(member->key, "k" VAL_NUL "x");
        assert_string_equal(val_str(member, ""), "v" VAL_NUL "x");
        assert_true(slice_eq(val_slice(member, ""), slice_of("v\0x", 3)));
        assert_string_equal(kube_json_text(a, maps[i]), json);
        assert_true(val_equal(maps[i], made) && val_hash(maps[i]) == val_hash(made));
    }
    val_pool_release(&pool, pooled);
}

static void only_the_members_on_a_path_are_kept(void **state)
{
    static const struct {
        const char *before, *after;
    } rows[] = {
        {"{a: 1, ab: {c: 1, cc: 2, d: 3}, abc: 4}", "{ab: {c: 1}}"},
        {"{ab: [{c: 1, d: 2}, {d: 3}, {c: {e: 4}}]}", "{ab: [{c: 1}, {}, {c: {e: 4}}]}"},
        {"{ab: {d: 1}, labels: 2}", "{}"},
        {"{ab: {c: {}}}", "{ab: {c: {}}}"},
        {"{labels: {k: 1, k.io/name: 2, k.io/names: 3}}", "{labels: {k.io/name: 2}}"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct val *v = tree(*state, rows[i].before);
        val_keep(v, STRINGS("ab.c", "labels.k.io/name"));
        assert_true(val_equal(v, tree(*state, rows[i].after)));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(equality_is_symmetric_and_agrees_with_the_hash, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(edits_leave_a_frozen_copy_alone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_dict_and_a_map_agree_after_random_changes, set_up,
                                        tear_down),
        cmocka_unit_test(a_dict_makes_missing_values_and_keeps_their_keys),
        cmocka_unit_test_setup_teardown(only_the_members_on_a_path_are_kept, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_reader_sees_a_text_end_at_its_nul, set_up, tear_down),
        cmocka_unit_test_setup_teardown(text_is_quoted_and_converted, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
