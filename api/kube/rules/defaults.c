/* defaults.c - one walk over an object that applies the defaults of each type in it. */
#include "api/kube/object/quantity.h"
#include "api/kube/rules/rules.h"

#define RESOURCE_EXPONENT (-3) /* resource lists are kept in thousandths */

static struct val *constant_of(struct arena *a, const char *text)
{
    int64_t number = 0;
    if (str_eq(text, "true") || str_eq(text, "false")) {
        return val_new_bool(a, text[0] == 't');
    }
    if (str_to_int(text, &number)) {
        return val_new_int(a, number);
    }
    return str_eq(text, "{}") ? val_new_map(a) : val_new_str(a, text);
}

static void apply_rows(struct arena *a, const struct kube_default *row, struct val *v)
{
    for (; row != NULL && (row->field != NULL || row->apply != NULL); row++) {
        if (row->apply != NULL) {
            row->apply(a, v);
        } else if (!val_has(v, row->field)) {
            val_set(a, v, row->field, constant_of(a, row->value));
        }
    }
}

static void round_resources(struct arena *a, struct val *list)
{
    VAL_EACH (amount, list) {
        struct quantity exact = quantity_of(amount);
        struct quantity rounded = quantity_round_up(exact, RESOURCE_EXPONENT);
        if (quantity_cmp(exact, rounded) != 0) {
            val_assign(amount, val_new_str(a, quantity_text(a, rounded)));
        }
    }
}

/* In Go, a struct that is no pointer is always there. It appears here if it gains a member. */
static void default_absent_struct(struct arena *a, const struct kube_field *field,
                                  struct val *parent)
{
    if (field->type->shape == KUBE_STRUCT && !field->pointer) {
        struct val made = {.type = VAL_MAP};
        kube_apply_defaults(a, field->type, &made);
        if (made.len > 0) {
            val_assign(val_add(parent, field->name, val_new_map(a)), &made);
        }
    }
}

static void default_struct(struct arena *a, const struct kube_type *type, struct val *v)
{
    apply_rows(a, kube_core_defaults[type->id], v);
    apply_rows(a, kube_group_defaults[type->id], v);
    uint64_t absent = type->always_mask;
    VAL_EACH (member, v) {
        const struct kube_field *field =
            member->type >= VAL_LIST ? kube_field_find(type, val_key(member)) : NULL;
        if (field == NULL) {
            continue;
        }
        absent &= ~(UINT64_C(1) << (field - type->fields));
        if (field->type->shape == KUBE_MAP && field->type->element->shape == KUBE_QUANTITY &&
            str_starts(type->name, "core.")) {
            round_resources(a, member);
        } else {
            kube_apply_defaults(a, field->type, member);
        }
    }
    for (; absent != 0; absent &= absent - 1) {
        default_absent_struct(a, &type->fields[__builtin_ctzll(absent)], v);
    }
}

void kube_apply_defaults(struct arena *a, const struct kube_type *type, struct val *object)
{
    if (type == NULL || type->custom != NULL || type->id == KUBE_TYPE_meta_v1_ObjectMeta) {
        return;
    }
    if (type->shape == KUBE_STRUCT && type->id != KUBE_TYPE_COUNT && val_is(object, VAL_MAP)) {
        default_struct(a, type, object);
    } else if (type->element != NULL && type->element->shape >= KUBE_LIST) {
        VAL_EACH (child, object) {
            kube_apply_defaults(a, type->element, child);
        }
    }
}
