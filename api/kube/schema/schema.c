/* schema.c - lookups of types and fields.
 *
 * A struct's fields are found through an open-addressed table that is less than half full.
 * generate.py computes the same tables for the built-in types.
 */
#include "api/kube/schema/schema.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/short_text.h"

/* Three bytes tell the names of a small struct apart. A large one needs a real hash. */
__attribute__((always_inline)) static inline uint32_t first_slot(const struct kube_type *type,
                                                                 struct slice name)
{
    if (type->n_fields > KUBE_FIELDS_MAX || name.len == 0) {
        return (uint32_t)hash64(name.data, name.len) & type->slot_mask;
    }
    return ((uint32_t)name.len * 31u + name.data[0] * 7u + name.data[name.len / 2] * 3u +
            name.data[name.len - 1]) &
           type->slot_mask;
}

static int compare_name(const void *name, const void *type)
{
    return strcmp(name, ((const struct kube_type *)type)->name);
}

const struct kube_type *kube_type_named(const char *name)
{
    return bsearch(name, kube_types, KUBE_TYPE_COUNT, sizeof(kube_types[0]), compare_name);
}

/* The type "PACKAGE.VERSION.KIND", if it can stand alone as an object. */
static const struct kube_type *find_kind(struct slice package, const char *version,
                                         const char *kind)
{
    struct bytes name = {0};
    bytes_printf(&name, "%.*s.%s.%s", (int)package.len, (const char *)package.data, version, kind);
    const struct kube_type *type = kube_type_named((const char *)name.data);
    bytes_deinit(&name);
    const struct kube_field *field = kube_field_find(type, slice_str("kind"));
    return field != NULL && field->wire[0] == 0 ? type : NULL;
}

const struct kube_type *kube_type_of_kind(const char *api_version, const char *kind)
{
    const char *slash = strchr(api_version, '/');
    const struct kube_type *type =
        slash == NULL
            ? find_kind(slice_str("core"), api_version, kind)
            : find_kind(slice_of(api_version, strcspn(api_version, "./")), slash + 1, kind);
    if (type != NULL && strcmp(type->api_version, api_version) == 0) {
        return type;
    }
    return find_kind(slice_str("meta"), "v1", kind);
}

const char *kube_type_short_name(const struct kube_type *type)
{
    const char *dot = strrchr(type->name, '.');
    return dot == NULL ? type->name : dot + 1;
}

const struct kube_field *kube_field_find(const struct kube_type *type, struct slice name)
{
    if (type == NULL || type->shape != KUBE_STRUCT || type->n_fields == 0) {
        return NULL;
    }
    for (uint32_t at = first_slot(type, name); type->slots[at] != 0;
         at = (at + 1) & type->slot_mask) {
        const struct kube_field *field = &type->fields[type->slots[at] - 1];
        if (short_text_eq(slice_of(field->name, field->name_len), name)) {
            return field;
        }
    }
    return NULL;
}

const struct kube_type *kube_member_type(const struct kube_type *type, struct slice name)
{
    const struct kube_field *field = kube_field_find(type, name);
    if (field != NULL) {
        return field->type;
    }
    return type == NULL || type->shape == KUBE_LIST ? NULL : type->element;
}

uint32_t kube_type_slot_count(uint32_t n_fields)
{
    uint32_t count = 1;
    while (count <= 2 * n_fields) {
        count *= 2;
    }
    return count;
}

void kube_type_index(struct kube_type *type, uint32_t *slots)
{
    type->slots = slots;
    type->slot_mask = kube_type_slot_count(type->n_fields) - 1;
    for (uint32_t i = 0; i < type->n_fields; i++) {
        uint32_t at = first_slot(type, slice_of(type->fields[i].name, type->fields[i].name_len));
        while (slots[at] != 0) {
            at = (at + 1) & type->slot_mask;
        }
        slots[at] = i + 1;
    }
}
