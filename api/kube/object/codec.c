/* codec.c - walks of a tree that several codecs need. */
#include "api/kube/object/codec_internal.h"

#include "api/kube/object/normalize.h"
#include "base/mem.h"
#include "base/short_text.h"

bool codec_is_zero(const struct val *v, const struct kube_field *field)
{
    enum kube_shape shape = field->type->shape;
    if (v->type == VAL_NULL || field->pointer || shape == KUBE_RAW) {
        return v->type == VAL_NULL;
    }
    if (v->type == VAL_STRING) {
        return shape == KUBE_QUANTITY ? str_eq(v->string, "0")
                                      : v->len == 0 && shape != KUBE_INT_OR_STRING;
    }
    return (v->type == VAL_INT && v->integer == 0) || (v->type == VAL_BOOL && !v->boolean) ||
           (shape == KUBE_STRUCT && v->len == 0);
}

bool codec_is_omitted(const struct val *v, const struct kube_field *field)
{
    if (!codec_may_be_zero(v)) {
        return false;
    }
    if (field->type->shape == KUBE_LIST || field->type->shape == KUBE_MAP) {
        return v->type == VAL_NULL || (v->len == 0 && !field->keep_empty);
    }
    return codec_is_zero(v, field);
}

uint64_t kube_fields_of(const struct val *v, const struct kube_type *type,
                        struct val *members[KUBE_FIELDS_MAX])
{
    uint64_t present = 0;
    size_t next = 0; /* most members follow each other as the fields do */
    VAL_EACH (member, v) {
        const struct kube_field *field = next < type->n_fields ? &type->fields[next] : NULL;
        if (field == NULL || !short_text_eq(slice_of(field->name, field->name_len),
                                            slice_of(member->key, member->key_len))) {
            field = kube_field_find(type, val_key(member));
        }
        if (field != NULL) {
            next = (size_t)(field - type->fields) + 1;
            members[field - type->fields] = member;
            present |= UINT64_C(1) << (field - type->fields);
        }
    }
    return present;
}

const struct val *codec_sorted(const struct val *map, struct val **copies)
{
    const struct val *at = val_first(map);
    while (at != NULL && at->next != NULL && slice_cmp(val_key(at), val_key(at->next)) <= 0) {
        at = at->next;
    }
    if (at == NULL || at->next == NULL) {
        return val_first(map);
    }
    struct val sorted = {.type = VAL_MAP, .first = NULL, .last = NULL};
    struct val *copy = *copies = xalloc(map->len * sizeof(*copy));
    VAL_EACH (member, map) {
        *copy = *member;
        copy->next = NULL;
        val_push(&sorted, copy++);
    }
    val_sort_keys(&sorted);
    return sorted.first;
}
