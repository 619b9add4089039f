/* test_val_pool.c - trees that share their common members. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/val_pool.h"
#include "api/kube/object/yaml.h"

static const struct val_layout item[] = {{"id", NULL}, {0}};
static const struct val_layout nothing[] = {{0}};
static const struct val_layout layout[] = {{"name", NULL}, {"items", item}, {"tags", nothing}, {0}};

static struct val *tree(struct arena *a, const char *yaml)
{
    struct val *v = kube_yaml_parse(a, slice_str(yaml), NULL);
    assert_non_null(v);
    return v;
}

static void any_shape_keeps_its_content(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct bytes wide = {0};
    for (int i = 0; i < 100; i++) {
        bytes_printf(&wide, "k%d: %d\n", i, i);
    }
    const char *const texts[] = {
        "{}",
        "{name: a}",
        "{other: {deep: [1, 2.5, null, true]}}",
        "{z: 1, name: {first: [a, {b: c}]}, items: [{id: 1, x: y}, {x: y}, {}, 7, [{id: 2}]]}",
        "{items: text, tags: [], '': empty, name: null}",
        "[{name: a, b: c}]",
        str_take_bytes(a, &wide),
    };
    struct val_pool pool = {0};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        struct arena *source = xarena_create(0);
        struct val *shared = val_pool_freeze(&pool, tree(source, texts[i]), layout);
        struct val *plain = val_pool_freeze(&pool, tree(source, texts[i]), NULL);
        arena_destroy(&source);
        assert_true(val_equal(shared, tree(a, texts[i])));
        assert_true(val_equal(val_copy(a, shared), shared));
        assert_string_equal(kube_json_text(a, plain), kube_json_text(a, tree(a, texts[i])));
        val_pool_release(&pool, shared);
        val_pool_release(&pool, plain);
        assert_null(pool.pieces.entries);
    }
    arena_destroy(&a);
}

static void a_shared_part_lives_as_long_as_its_last_user(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct val_pool pool = {0};
    struct val *x = val_pool_freeze(&pool, tree(a, "{name: x, size: 1, tags: {t: u}}"), layout);
    struct val *y = val_pool_freeze(&pool, tree(a, "{name: b, size: 1, tags: {t: v}}"), layout);
    assert_ptr_equal(val_get(x, "size"), val_get(y, "size"));
    assert_ptr_not_equal(val_at(x, "tags.t"), val_at(y, "tags.t"));
    assert_int_equal(pool.pieces.n, 3);
    val_pool_release(&pool, x);
    assert_int_equal(pool.pieces.n, 2);
    assert_true(val_equal(y, tree(a, "{name: b, size: 1, tags: {t: v}}")));
    val_pool_release(&pool, y);
    assert_int_equal(pool.pieces.n, 0);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_shape_keeps_its_content),
        cmocka_unit_test(a_shared_part_lives_as_long_as_its_last_user),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
