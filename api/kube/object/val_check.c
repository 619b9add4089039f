/* val_check.c - a map's `origin` holds 1 + the id of its type, and above that a mask of dropped
 * fields. In a type with more fields than the mask has bits, several share a bit, which is set only
 * if all of them were dropped.
 */
#include "api/kube/object/val_check.h"

#include <stdio.h>

#include "base/assert.h"

#ifdef PINTLE_CHECK_PATHS

#define TYPE_BITS 10u
#define TYPE_MASK ((1u << TYPE_BITS) - 1u)
#define DROPPED_BITS (32u - TYPE_BITS)
_Static_assert(KUBE_TYPE_COUNT <= TYPE_MASK, "an origin can name each type");

extern const char __executable_start[], edata[]; /* NOLINT: the linker defines them */

static bool is_literal(const char *text)
{
    return (uintptr_t)text >= (uintptr_t)__executable_start && (uintptr_t)text < (uintptr_t)edata;
}

static const struct kube_type *noted_type(const struct val *v)
{
    uint32_t number = val_is(v, VAL_MAP) ? v->origin & TYPE_MASK : 0;
    return number != 0 ? &kube_types[number - 1] : NULL;
}

static uint32_t dropped_bit(const struct kube_type *type, const struct kube_field *field)
{
    return 1u << (TYPE_BITS + (uint32_t)(field - type->fields) % DROPPED_BITS);
}

static struct slice first_name(const char *path)
{
    return slice_of(path, strcspn(path, "."));
}

/* Conversions and patches put members into a map that its first type lacks. */
static bool has_foreign_member(const struct val *map, const struct kube_type *type)
{
    VAL_EACH (member, map) {
        if (kube_field_find(type, val_key(member)) == NULL) {
            return true;
        }
    }
    return false;
}

void val_note_types(struct val *v, const struct kube_type *type)
{
    if (v == NULL || type == NULL || type->custom != NULL || type->shape == KUBE_UNION) {
        return;
    }
    if (v->type == VAL_MAP && type->shape == KUBE_STRUCT && type->id != KUBE_TYPE_COUNT) {
        v->origin = (uint32_t)type->id + 1;
    }
    VAL_EACH (child, v) {
        val_note_types(child,
                       v->type == VAL_MAP ? kube_member_type(type, val_key(child)) : type->element);
    }
}

void val_note_kept(struct val *map, const char *const *paths)
{
    const struct kube_type *type = noted_type(map);
    uint32_t kept = TYPE_MASK;
    for (; *paths != NULL; paths++) {
        const struct kube_field *field = kube_field_find(type, first_name(*paths));
        kept |= field != NULL ? dropped_bit(type, field) : 0;
    }
    map->origin |= ~kept;
}

static void refuse(const char *path, const struct kube_type *type, const char *verb,
                   struct slice name)
{
    char text[400];
    (void)snprintf(text, sizeof(text), "read of \"%s\": %s %s the field %.*s", path, type->name,
                   verb, (int)name.len, (const char *)name.data);
    assert_failed(__FILE__, __LINE__, text);
}

void val_check_path(const struct val *v, const char *path)
{
    const struct kube_type *type = NULL; /* below an absent member, that of its field */
    for (const char *rest = is_literal(path) ? path : ""; *rest != '\0';) {
        struct slice name = first_name(rest);
        const struct val *member = val_get_slice(v, name);
        type = v != NULL ? noted_type(v) : type;
        const struct kube_field *field = kube_field_find(type, name);
        if (member == NULL && type != NULL && type->shape == KUBE_STRUCT &&
            !has_foreign_member(v, type)) {
            if (field == NULL) {
                refuse(path, type, "lacks", name);
            } else if (v != NULL && (v->origin & dropped_bit(type, field)) != 0) {
                refuse(path, type, "has dropped", name);
            }
        }
        v = member;
        type = field != NULL ? field->type : NULL;
        rest += name.len + (rest[name.len] == '.');
    }
}

#else

void val_note_types(struct val *v, const struct kube_type *type)
{
    (void)v;
    (void)type;
}

#endif
