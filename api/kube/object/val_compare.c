/* val_compare.c - equality and hashes of trees. */
#include "api/kube/object/val.h"

#include "base/dict.h"
#include "base/hash.h"
#include "base/short_text.h"

#define SCAN_MEMBERS_MAX 32u /* larger maps in different order are compared through an index */

static bool same(const struct val *x, const struct val *y, bool loose);

static bool is_nothing(const struct val *v, bool loose)
{
    return v == NULL || v->type == VAL_NULL || (loose && v->type >= VAL_LIST && v->len == 0);
}

static bool as_integer(const struct val *v, int64_t *out)
{
    if (v->type == VAL_INT) {
        *out = v->integer;
        return true;
    }
    if (v->type != VAL_DOUBLE || !(v->real >= -0x1p63 && v->real < 0x1p63)) {
        return false;
    }
    *out = (int64_t)v->real;
    return (double)*out == v->real;
}

/* Compare the members from `left` on with those of `map` from `right` on, in any order. */
static bool same_members(const struct val *left, const struct val *right, const struct val *map,
                         bool loose)
{
    struct dict index = {0};
    bool indexed = map->len > SCAN_MEMBERS_MAX;
    size_t n_unmatched = 0;
    for (; right != NULL; right = right->next) {
        n_unmatched += !(loose && is_nothing(right, true));
        if (indexed) {
            dict_put(&index, val_key(right), right);
        }
    }
    for (; left != NULL; left = left->next) {
        if (loose && is_nothing(left, true)) {
            continue;
        }
        right = indexed ? dict_get(&index, val_key(left)) : val_get_slice(map, val_key(left));
        if (right == NULL || !same(left, right, loose)) {
            break;
        }
        n_unmatched--;
    }
    dict_deinit(&index);
    return left == NULL && n_unmatched == 0;
}

static bool same_children(const struct val *x, const struct val *y, bool loose)
{
    bool is_list = x->type == VAL_LIST;
    if (x->len != y->len && (is_list || !loose)) {
        return false;
    }
    const struct val *left = x->first;
    const struct val *right = y->first;
    /* Trees of one pool share the ends of their maps. */
    while (left != right && left != NULL && right != NULL &&
           (is_list || short_text_eq(val_key(left), val_key(right)))) {
        if (!same(left, right, loose)) {
            return false;
        }
        left = left->next;
        right = right->next;
    }
    return left == right || same_members(left, right, y, loose);
}

static bool same(const struct val *x, const struct val *y, bool loose)
{
    if (x == y || (is_nothing(x, loose) && is_nothing(y, loose))) {
        return true;
    }
    if (x == NULL || y == NULL) {
        return false;
    }
    if (x->type != y->type) {
        int64_t left = 0;
        int64_t right = 0;
        return as_integer(x, &left) && as_integer(y, &right) && left == right;
    }
    switch (x->type) {
    case VAL_NULL:
        return true;
    case VAL_BOOL:
        return x->boolean == y->boolean;
    case VAL_INT:
        return x->integer == y->integer;
    case VAL_DOUBLE:
        return x->real == y->real;
    case VAL_STRING:
        return x->len == y->len &&
               (x->string == y->string ||
                short_text_eq(val_text(x->string, x->len), val_text(y->string, y->len)));
    case VAL_LIST:
    case VAL_MAP:
        return same_children(x, y, loose);
    }
    UNREACHABLE();
}

bool val_equal(const struct val *x, const struct val *y)
{
    return same(x, y, false);
}

bool val_equivalent(const struct val *x, const struct val *y)
{
    return same(x, y, true);
}

static uint64_t mix(uint64_t x, uint64_t y)
{
    const uint64_t pair[] = {x, y};
    return hash64(pair, sizeof(pair));
}

uint64_t val_hash(const struct val *v)
{
    int64_t integer = 0;
    uint64_t sum = 0;
    switch (v != NULL ? v->type : VAL_NULL) {
    case VAL_NULL:
        return 0;
    case VAL_BOOL:
        return mix(VAL_BOOL, v->boolean);
    case VAL_INT:
    case VAL_DOUBLE:
        return as_integer(v, &integer) ? mix(VAL_INT, (uint64_t)integer)
                                       : hash64(&v->real, sizeof(v->real));
    case VAL_STRING:
        return hash64(val_text(v->string, v->len).data, v->len);
    case VAL_LIST:
        VAL_EACH (element, v) {
            sum = mix(sum, val_hash(element));
        }
        return mix(VAL_LIST, sum);
    case VAL_MAP:
        VAL_EACH (member, v) {
            sum += mix(hash64(val_key(member).data, member->key_len), val_hash(member));
        }
        return mix(VAL_MAP, sum);
    }
    UNREACHABLE();
}

struct dict dict_of_members(struct arena *a, const struct val *map)
{
    struct dict d = {.arena = a};
    VAL_EACH (member, map) {
        dict_put_new(&d, val_key(member), member);
    }
    return d;
}

struct dict dict_of_elements(struct arena *a, const struct val *list, const char *path)
{
    struct dict d = {.arena = a};
    VAL_EACH (element, list) {
        dict_put_new(&d, val_slice(element, path), element);
    }
    return d;
}
