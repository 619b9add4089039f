/* compare.c - the fields in which two objects differ.
 *
 * This runs for every write. Equal values allocate nothing, and the fields of built-in structs
 * are paired by their index, without sorting.
 */
#include "api/kube/fields/fields_internal.h"
#include "api/kube/object/alike.h"
#include "api/kube/object/normalize.h"
#include "base/scratch.h"

#define RECURSIVE_TYPE KUBE_TYPE_apiextensions_v1_JSONSchemaProps

struct comparison {
    struct arena *arena;
    bool normalized;
};

/* The delta of a value while its parts are compared. */
struct open_delta {
    struct val *changed, *removed;
};

static struct fields_delta compare(const struct comparison *c, const struct kube_type *type,
                                   const struct val *x, const struct val *y);

/* What a client reads for the field, given its normalized value. NULL: it is not printed. */
static const struct val *as_printed(const struct kube_field *field, const struct val *v)
{
    static const struct val null = {.type = VAL_NULL};
    static const struct val zeros[KUBE_UNION + 1] = {
        [KUBE_STRING] = {.type = VAL_STRING, .string = ""},
        [KUBE_QUANTITY] = {.type = VAL_STRING, .len = 1, .string = "0"},
        [KUBE_INT32] = {.type = VAL_INT},
        [KUBE_INT64] = {.type = VAL_INT},
        [KUBE_INT_OR_STRING] = {.type = VAL_INT},
        [KUBE_BOOL] = {.type = VAL_BOOL},
        [KUBE_STRUCT] = {.type = VAL_MAP},
    };
    bool is_collection = field->type->shape == KUBE_LIST || field->type->shape == KUBE_MAP;
    if (v != NULL && (field->always || !is_collection || v->len > 0)) {
        return v;
    }
    if (!field->always) {
        return NULL;
    }
    return field->pointer ? &null : &zeros[field->type->shape];
}

static void compare_field(const struct comparison *c, struct open_delta *delta, struct slice name,
                          const struct kube_type *type, const struct val *x, const struct val *y)
{
    struct fields_delta below = compare(c, type, x, y);
    fieldset_add_field(c->arena, &delta->changed, name, below.changed);
    fieldset_add_field(c->arena, &delta->removed, name, below.removed);
}

static void compare_structs(const struct comparison *c, struct open_delta *delta,
                            const struct kube_type *type, const struct val *x, const struct val *y)
{
    struct val *xs[KUBE_FIELDS_MAX] SCRATCH;
    struct val *ys[KUBE_FIELDS_MAX] SCRATCH;
    uint64_t in_x = kube_fields_of(x, type, xs);
    uint64_t in_y = kube_fields_of(y, type, ys);
    uint64_t pending = in_x | in_y | (x == NULL || y == NULL ? type->always_mask : 0);
    for (; pending != 0; pending &= pending - 1) {
        int i = __builtin_ctzll(pending);
        const struct kube_field *field = &type->fields[i];
        const struct val *before = (in_x >> i & 1) != 0 ? xs[i] : NULL;
        const struct val *after = (in_y >> i & 1) != 0 ? ys[i] : NULL;
        /* A type that contains itself would compare its depths once for each level. */
        if (before != NULL && after != NULL && type->id != RECURSIVE_TYPE &&
            val_identical(before, after)) {
            continue;
        }
        compare_field(c, delta, slice_of(field->name, field->name_len), field->type,
                      x != NULL ? as_printed(field, before) : NULL,
                      y != NULL ? as_printed(field, after) : NULL);
    }
}

static void compare_members(const struct comparison *c, struct open_delta *delta,
                            const struct kube_type *type, const struct val *x, const struct val *y)
{
    val_sort_keys(val_first(x) != NULL ? val_at(x, "") : NULL);
    val_sort_keys(val_first(y) != NULL ? val_at(y, "") : NULL);
    struct fieldset_join join = {.next_x = val_first(x), .next_y = val_first(y)};
    while (fieldset_join_next(&join)) {
        compare_field(c, delta, join.key, kube_member_type(type, join.key), join.x, join.y);
    }
}

static void compare_elements(const struct comparison *c, struct open_delta *delta,
                             const struct kube_type *type, const struct val *x, const struct val *y)
{
    if (val_equal(x, y)) {
        return;
    }
    struct arena *a = c->arena;
    struct dict before = fields_index_elements(a, type, x);
    struct dict after = fields_index_elements(a, type, y);
    DICT_EACH (entry, &after) {
        struct fields_delta below =
            compare(c, type->element, dict_remove(&before, entry->key), entry->value);
        fieldset_add(a, &delta->changed, entry->key, below.changed);
        fieldset_add(a, &delta->removed, entry->key, below.removed);
    }
    DICT_EACH (entry, &before) {
        fieldset_add(a, &delta->removed, entry->key,
                     compare(c, type->element, entry->value, NULL).removed);
    }
}

/* Whether two values that are not taken apart are the same. */
static bool same(const struct comparison *c, const struct kube_type *type, const struct val *x,
                 const struct val *y)
{
    /* Trees that differ in empty lists or in zero values can still be printed alike. */
    return val_equal(x, y) || (c->normalized && x->type >= VAL_LIST && x->type == y->type &&
                               kube_json_alike(c->arena, x, y, type));
}

static struct fields_delta compare(const struct comparison *c, const struct kube_type *type,
                                   const struct val *x, const struct val *y)
{
    enum fields_grain grain = fields_grain_of(type, y);
    grain = grain != GRAIN_WHOLE ? grain : fields_grain_of(type, x);
    bool built_in = c->normalized && type != NULL && type->shape == KUBE_STRUCT &&
                    type->id != KUBE_TYPE_COUNT && !type->atomic;
    enum val_type container = grain == GRAIN_ELEMENTS ? VAL_LIST : VAL_MAP;
    const struct val *x_parts = val_is(x, container) ? x : NULL;
    const struct val *y_parts = val_is(y, container) ? y : NULL;
    struct open_delta delta = {0};
    if (built_in && (x_parts != NULL || y_parts != NULL)) {
        grain = GRAIN_MEMBERS;
        compare_structs(c, &delta, type, x_parts, y_parts);
    } else if (grain == GRAIN_MEMBERS) {
        compare_members(c, &delta, type, x_parts, y_parts);
    } else if (grain == GRAIN_ELEMENTS) {
        compare_elements(c, &delta, type, x_parts, y_parts);
    }
    bool changed = y != NULL && x == NULL;
    if (x != NULL && y != NULL) {
        changed = grain == GRAIN_WHOLE
                      ? !same(c, type, x, y)
                      : x->type != y->type && x->type != VAL_NULL && y->type != VAL_NULL;
    }
    return (struct fields_delta){fieldset_finish(c->arena, delta.changed, changed),
                                 fieldset_finish(c->arena, delta.removed, x != NULL && y == NULL)};
}

struct fields_delta fields_compare(struct arena *a, const struct kube_type *type,
                                   const struct val *before, const struct val *after,
                                   bool normalized)
{
    return compare(&(struct comparison){a, normalized}, type, before, after);
}
