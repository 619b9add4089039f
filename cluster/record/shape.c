/* shape.c - see shape.h. */
#include "cluster/record/shape.h"

#include "api/kube/object/words.h"

static bool decode_list(struct arena *a, const struct shape_member *m, const struct val *list,
                        char *owner)
{
    size_t *n = (size_t *)(void *)(owner + m->count_offset);
    VAL_EACH (item, val_is(list, VAL_LIST) ? list : NULL) {
        if (*n == m->count_max || !val_is(item, VAL_MAP) ||
            !shape_decode(a, m->inner, item, owner + m->offset + *n * m->inner_bytes)) {
            return false;
        }
        ++*n;
    }
    return true;
}

bool shape_decode(struct arena *a, const struct shape_member *shape, const struct val *tree,
                  void *out)
{
    bool whole = true;
    tree = val_is(tree, VAL_MAP) ? tree : NULL;
    *(const struct val **)out = tree;
    for (const struct shape_member *m = shape; m->key != NULL; m++) {
        const struct val *given = val_get(tree, m->key);
        void *at = (char *)out + m->offset;
        switch (m->type) {
        case SHAPE_TEXT:
            *(const char **)at = val_str(given, "");
            break;
        case SHAPE_INT:
            *(int64_t *)at = val_int(given, "");
            break;
        case SHAPE_BOOL:
            *(bool *)at = val_bool(given, "");
            break;
        case SHAPE_TEXTS:
            *(const char *const **)at = words_array(a, val_is(given, VAL_LIST) ? given : NULL);
            break;
        case SHAPE_STRUCT:
            whole = shape_decode(a, m->inner, given, at) && whole;
            break;
        case SHAPE_STRUCTS:
            whole = decode_list(a, m, given, out) && whole;
            break;
        }
    }
    return whole;
}

static struct val *encode_member(struct arena *a, const struct shape_member *m, const char *owner)
{
    const void *at = owner + m->offset;
    struct val *list = val_new_list(a);
    switch (m->type) {
    case SHAPE_TEXT:
        return val_new_str(a, str_or(*(const char *const *)at, ""));
    case SHAPE_INT:
        return val_new_int(a, *(const int64_t *)at);
    case SHAPE_BOOL:
        return val_new_bool(a, *(const bool *)at);
    case SHAPE_STRUCT:
        return shape_encode(a, m->inner, at);
    case SHAPE_TEXTS:
        return words_of(a, *(const char *const *const *)at);
    case SHAPE_STRUCTS:
        for (size_t i = 0; i < *(const size_t *)(const void *)(owner + m->count_offset); i++) {
            val_push(list, shape_encode(a, m->inner, owner + m->offset + i * m->inner_bytes));
        }
        break;
    }
    return list;
}

static bool is_empty(const struct val *v)
{
    return v->type >= VAL_STRING ? v->len == 0 : !val_bool(v, "") && val_int(v, "") == 0;
}

struct val *shape_encode(struct arena *a, const struct shape_member *shape, const void *value)
{
    const struct val *source = *(const struct val *const *)value;
    struct val *tree = source != NULL ? val_clone(a, source) : val_new_map(a);
    for (const struct shape_member *m = shape; m->key != NULL; m++) {
        struct val *now = encode_member(a, m, value);
        if (!val_equal(now, val_get(tree, m->key))) {
            val_put(a, tree, m->key, m->always || !is_empty(now) ? now : NULL);
        }
    }
    return tree;
}

bool shape_equal(struct arena *a, const struct shape_member *shape, const void *x, const void *y)
{
    return val_equal(shape_encode(a, shape, x), shape_encode(a, shape, y));
}
