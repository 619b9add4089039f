/* alike.c - descend to the first values that are not identical, and encode only those. */
#include "api/kube/object/alike.h"

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "base/scratch.h"
#include "base/short_text.h"

/* Each level compares its children again, so a deep tree is encoded from here on. */
#define DESCENT_MAX 8u

__attribute__((always_inline)) static inline bool same_text(const char *x, const char *y,
                                                            uint32_t len)
{
    return x == y || short_text_eq(val_text(x, len), val_text(y, len));
}

static inline bool same_content(const struct val *x, const struct val *y)
{
    if (x->type != y->type) {
        return false;
    }
    if (x->type == VAL_STRING) {
        return x->len == y->len && same_text(x->string, y->string, x->len);
    }
    if (x->type >= VAL_LIST) {
        return x->len == y->len;
    }
    if (x->type == VAL_BOOL) {
        return x->boolean == y->boolean;
    }
    return x->type == VAL_NULL || x->integer == y->integer; /* or the bits of a double */
}

static bool same_children(const struct val *x, const struct val *y)
{
    bool is_map = x->type == VAL_MAP;
    for (x = x->first, y = y->first; x != y; x = x->next, y = y->next) {
        if (!same_content(x, y) ||
            (is_map && (x->key_len != y->key_len || !same_text(x->key, y->key, x->key_len))) ||
            (x->type >= VAL_LIST && !same_children(x, y))) {
            return false;
        }
    }
    return true;
}

bool val_identical(const struct val *x, const struct val *y)
{
    return same_content(x, y) && (x->type < VAL_LIST || same_children(x, y));
}

static bool alike(struct arena *a, const struct val *x, const struct val *y,
                  const struct kube_type *type, unsigned depth);

static bool same_encoding(struct arena *a, const struct val *x, const struct val *y,
                          const struct kube_type *type)
{
    return slice_eq(kube_json_encode(a, x, type), kube_json_encode(a, y, type));
}

static bool structs_alike(struct arena *a, const struct val *x, const struct val *y,
                          const struct kube_type *type, unsigned depth)
{
    struct val *xs[KUBE_FIELDS_MAX] SCRATCH;
    struct val *ys[KUBE_FIELDS_MAX] SCRATCH;
    uint64_t in_x = kube_fields_of(x, type, xs);
    uint64_t in_y = kube_fields_of(y, type, ys);
    bool undecided = false;
    for (uint64_t rest = in_x | in_y; rest != 0; rest &= rest - 1) {
        int i = __builtin_ctzll(rest);
        const struct kube_field *field = &type->fields[i];
        bool has_x = (in_x >> i & 1) != 0 && !codec_is_omitted(xs[i], field);
        bool has_y = (in_y >> i & 1) != 0 && !codec_is_omitted(ys[i], field);
        if (has_x && has_y ? !alike(a, xs[i], ys[i], field->type, depth + 1)
                           : has_x != has_y && !field->always) {
            return false;
        }
        undecided = undecided || has_x != has_y; /* the value may be printed like its absence */
    }
    return !undecided || same_encoding(a, x, y, type);
}

static bool lists_alike(struct arena *a, const struct val *x, const struct val *y,
                        const struct kube_type *element, unsigned depth)
{
    bool same = x->len == y->len;
    for (x = x->first, y = y->first; same && x != NULL; x = x->next, y = y->next) {
        same = alike(a, x, y, element, depth + 1);
    }
    return same;
}

static bool alike(struct arena *a, const struct val *x, const struct val *y,
                  const struct kube_type *type, unsigned depth)
{
    if (val_identical(x, y)) {
        return true;
    }
    bool descends =
        x->type == y->type && type != NULL && type->custom == NULL && depth < DESCENT_MAX;
    if (descends && x->type == VAL_MAP && type->shape == KUBE_STRUCT) {
        return structs_alike(a, x, y, type, depth);
    }
    if (descends && x->type == VAL_LIST && type->shape == KUBE_LIST) {
        return lists_alike(a, x, y, type->element, depth);
    }
    return same_encoding(a, x, y, type);
}

bool kube_json_alike(struct arena *a, const struct val *x, const struct val *y,
                     const struct kube_type *type)
{
    return x != NULL && y != NULL ? alike(a, x, y, type, 0) : same_encoding(a, x, y, type);
}
