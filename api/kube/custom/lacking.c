/* lacking.c - whether reading would change stored JSON, found without a tree.
 *
 * Its three walks mirror custom_apply_defaults, custom_repair_metadata, and custom_prune with
 * custom_drop_nulls. The first two enter only values that have a default or a resource below them.
 */
#include "api/kube/custom/definition.h"
#include "api/kube/object/scan.h"
#include "base/timestamp.h"

static bool may_lack(const struct kube_constraints *s, struct slice json)
{
    if (s == NULL || !s->has_defaults || json.len == 0) {
        return false;
    }
    if (json.data[0] == 'n') {
        return !s->nullable && s->default_value != NULL;
    }
    bool is_map = json.data[0] == '{';
    struct slice rest = kube_scan_enter(json);
    struct slice key;
    struct slice value;
    uint32_t n_defaulted = 0;
    while (kube_scan_next(&rest, is_map ? &key : NULL, &value)) {
        const struct kube_constraints *property = is_map ? custom_property(s, key) : NULL;
        if (is_map && property == NULL && s->type.n_fields > 0 &&
            memchr(key.data, '\\', key.len) != NULL) {
            return true; /* without its escapes, the key may name a property */
        }
        n_defaulted += property != NULL && property->default_value != NULL;
        if (may_lack(!is_map ? s->items : property != NULL ? property : s->additional, value)) {
            return true;
        }
    }
    return is_map && n_defaulted != s->n_defaulted;
}

bool custom_may_lack_default(const struct kube_resource *resource, const void *json, size_t len)
{
    return may_lack(custom_version_of(resource)->schema, slice_of(json, len));
}

/* Whether normalizing would keep this value of a type that occurs in ObjectMeta. */
static bool fits(const struct kube_type *type, struct slice json)
{
    int64_t number = 0;
    if (json.len == 0 || type->shape == KUBE_RAW) {
        return json.len > 0 && json.data[0] != 'n';
    }
    if (type->shape == KUBE_STRING || type->shape == KUBE_BOOL) {
        return type->shape == KUBE_STRING ? json.data[0] == '"'
                                          : json.data[0] == 't' || json.data[0] == 'f';
    }
    if (type->shape == KUBE_TIME) {
        return json.len == strlen("\"2006-01-02T15:04:05Z\"") && json.data[0] == '"' &&
               timestamp_parse(slice_of(json.data + 1, json.len - 2), TIMESTAMP_SECONDS, &number);
    }
    if (type->shape == KUBE_INT64) {
        bool is_short_number = json.len < strlen("9223372036854775807");
        for (size_t i = 0; is_short_number && i < json.len; i++) {
            is_short_number = json.data[i] >= '0' && json.data[i] <= '9';
        }
        return is_short_number;
    }
    bool is_list = type->shape == KUBE_LIST;
    bool all_fit = json.data[0] == (is_list ? '[' : '{');
    struct slice key = {0};
    struct slice value;
    for (struct slice rest = kube_scan_enter(json);
         all_fit && kube_scan_next(&rest, is_list ? NULL : &key, &value);) {
        if (type->shape == KUBE_STRUCT) {
            const struct kube_field *field = kube_field_find(type, key);
            bool is_empty = value.len == 2 && strchr("\"[{", value.data[0]) != NULL;
            all_fit = field != NULL && fits(field->type, value) && (!is_empty || field->always);
        } else {
            all_fit = fits(type->element, value);
        }
    }
    return all_fit;
}

static bool may_be_malformed(const struct kube_constraints *s, struct slice json, bool is_root)
{
    if (s == NULL || !(is_root || s->has_embedded) || json.len == 0) {
        return false;
    }
    bool is_map = json.data[0] == '{';
    struct slice rest = kube_scan_enter(json);
    struct slice key;
    struct slice value;
    bool has_generation = false;
    while (kube_scan_next(&rest, is_map ? &key : NULL, &value) && value.len > 0) {
        bool of_resource = is_map && s->is_resource;
        if (of_resource && slice_eq(key, slice_str("metadata"))) {
            struct slice generation = kube_scan_member(value, slice_str("generation"));
            has_generation = generation.len > 0 && generation.data[0] != '0';
            bool well_formed = fits(KUBE_TYPE(meta_v1_ObjectMeta), value);
            if (!well_formed || !s->has_embedded) {
                return !well_formed || !has_generation;
            }
        } else if (of_resource && value.data[0] != '"' &&
                   (slice_eq(key, slice_str("kind")) || slice_eq(key, slice_str("apiVersion")))) {
            return true;
        }
        const struct kube_constraints *property = is_map ? custom_property(s, key) : NULL;
        if ((is_map && memchr(key.data, '\\', key.len) != NULL) ||
            may_be_malformed(!is_map            ? s->items
                             : property != NULL ? property
                                                : s->additional,
                             value, false)) {
            return true;
        }
    }
    return is_root && !has_generation;
}

static bool is_standard_field(struct slice key)
{
    return slice_eq(key, slice_str("apiVersion")) || slice_eq(key, slice_str("kind")) ||
           slice_eq(key, slice_str("metadata"));
}

static bool may_lose(const struct kube_constraints *s, struct slice json, bool preserved)
{
    if (json.len <= strlen("{}") || (json.data[0] != '{' && json.data[0] != '[')) {
        return false;
    }
    if (s == NULL) {
        return !preserved; /* it is not entered, so the schema bounds the depth */
    }
    preserved |= s->preserves;
    bool is_map = json.data[0] == '{';
    bool loses = false;
    struct slice rest = kube_scan_enter(json);
    struct slice key;
    struct slice value;
    while (!loses && kube_scan_next(&rest, is_map ? &key : NULL, &value)) {
        if (!is_map) {
            loses = may_lose(s->items, value, preserved);
            continue;
        }
        if (s->is_resource && is_standard_field(key)) {
            continue;
        }
        const struct kube_constraints *property = custom_property(s, key);
        const struct kube_constraints *schema = property != NULL ? property : s->additional;
        if (property == NULL && s->type.n_fields > 0 && memchr(key.data, '\\', key.len) != NULL) {
            loses = true; /* without its escapes, the key may name a property */
        } else if (schema == NULL && !s->has_additional) {
            loses = !preserved;
        } else if (schema != NULL && slice_eq(value, slice_str("null"))) {
            loses = !schema->nullable && schema->default_value == NULL;
        } else {
            loses = may_lose(schema, value, false);
        }
    }
    return loses;
}

bool custom_may_be_pruned(const struct kube_resource *resource, const void *json, size_t len)
{
    return may_lose(custom_version_of(resource)->schema, slice_of(json, len), false);
}

bool custom_may_change_on_read(const struct kube_resource *resource, const void *json, size_t len)
{
    return may_be_malformed(custom_version_of(resource)->schema, slice_of(json, len), true) ||
           custom_may_lack_default(resource, json, len) ||
           (custom_definition_of(resource)->prunes && custom_may_be_pruned(resource, json, len));
}
