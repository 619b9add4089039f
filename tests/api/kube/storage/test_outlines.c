/* For every kind whose lists may use outlines, an outline gives the row of the whole object. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/storage/row.h"
#include "api/kube/table/table.h"

#define DEPTH 5u

/* A value with every field set, so that a column shows it when one is missing. */
static struct val *filled(struct arena *a, const struct kube_type *type, unsigned depth)
{
    if (type->shape == KUBE_BOOL) {
        return val_new_bool(a, true);
    }
    if (type->shape == KUBE_INT32 || type->shape == KUBE_INT64) {
        return val_new_int(a, 7);
    }
    if (type->shape != KUBE_LIST && type->shape != KUBE_MAP && type->shape != KUBE_STRUCT) {
        return val_new_str(a, "True");
    }
    struct val *v = val_new(a, type->shape == KUBE_LIST ? VAL_LIST : VAL_MAP);
    if (depth == 0) {
        return v;
    }
    if (type->shape == KUBE_LIST) {
        val_push(v, filled(a, type->element, depth - 1));
    } else if (type->shape == KUBE_MAP) {
        val_add(v, "key", filled(a, type->element, depth - 1));
    }
    for (size_t i = 0; i < type->n_fields; i++) {
        val_add(v, type->fields[i].name, filled(a, type->fields[i].type, depth - 1));
    }
    return v;
}

static const char *row_of(struct arena *a, const struct kube_resource *resource, struct slice json)
{
    const struct kube_table *table = kube_table_find(resource->group, resource->kind);
    return kube_json_text(a, kube_table_row(a, table, kube_json_parse(a, json, NULL), 0));
}

static void an_outline_fills_every_column(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    unsigned n_kinds = 0;
    for (const struct kube_resource *r = kube_resources; r < kube_resources + KUBE_RESOURCE_COUNT;
         r++) {
        if (!row_outline_fills_table(r)) {
            continue;
        }
        struct val *object = filled(a, r->type, DEPTH);
        val_set_str(a, object, "padding", str_printf(a, "%20000s", ""));
        struct object_row row = {
            .resource = r, .scratch = a, .json = slice_str(kube_json_text(a, object))};
        struct slice outline = row_outline(&row);
        assert_true(outline.len > 0);
        assert_string_equal(row_of(a, r, outline), row_of(a, r, row.json));
        n_kinds++;
    }
    assert_true(n_kinds >= 3);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_outline_fills_every_column)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
