/* value_json.c - values from and to the JSON tree. */
#include <ctype.h>
#include <math.h>
#include <stdlib.h>

#include "api/kube/cel/library.h"
#include "api/kube/object/limits.h"

/* The nanoseconds of a unit such as "d" or "days"; 0 when it is unknown. */
static int64_t unit_nanos(const char *word)
{
    static const struct {
        const char *prefix, *short_forms[3];
        int64_t nanos;
    } units[] = {
        {"nano", {"ns"}, 1},
        {"micro", {"us", "µs"}, 1000},
        {"milli", {"ms"}, 1000000},
        {"sec", {"s"}, CEL_NANOS},
        {"min", {"m"}, 60 * CEL_NANOS},
        {"hour", {"h", "hr"}, 3600 * CEL_NANOS},
        {"day", {"d"}, 86400 * CEL_NANOS},
        {"week", {"w", "wk"}, 604800 * CEL_NANOS},
    };
    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        if (str_starts(word, units[i].prefix) || str_in(word, units[i].short_forms)) {
            return units[i].nanos;
        }
    }
    return 0;
}

/* The format `duration` has Go's spelling, and also "3 days" or "1w 2d". */
static struct cel_value import_duration(struct cel_run *run, const struct val *v)
{
    struct cel_value parsed = cel_parse_duration(run, val_slice(v, ""));
    if (parsed.kind != CEL_ERROR) {
        return parsed;
    }
    struct cel_value total = {.kind = CEL_DURATION, .integer = 0};
    for (char *p = str_lower(run->arena, v->string); *p != '\0';) {
        if (!isdigit((uint8_t)*p)) {
            p++;
            continue;
        }
        int64_t amount = strtoll(p, &p, 10);
        p += strspn(p, " ");
        int64_t unit =
            unit_nanos(str_of_slice(run->arena, slice_of(p, strcspn(p, "0123456789 ,"))));
        if (__builtin_mul_overflow(amount, unit, &amount) ||
            __builtin_add_overflow(total.integer, amount, &total.integer)) {
            return cel_error("duration overflow");
        }
        parsed = unit > 0 ? total : parsed;
    }
    return parsed;
}

static struct cel_value import_string(struct cel_run *run, const struct val *v, enum cel_kind kind)
{
    struct slice text = val_text(v->string, v->len);
    if (kind == CEL_DURATION) {
        return import_duration(run, v);
    }
    if (kind == CEL_TIMESTAMP) {
        if (text.len == strlen("2006-01-02")) {
            text = slice_str(str_printf(run->arena, "%sT00:00:00Z", v->string));
        }
        return cel_parse_timestamp(run, text);
    }
    if (kind == CEL_BYTES) {
        struct cel_value bytes = {.kind = CEL_BYTES};
        return str_unbase64(run->arena, text, BASE64_PADDED, &bytes.text)
                   ? bytes
                   : cel_error("Invalid byte formatted string");
    }
    return cel_string(text);
}

static struct cel_value import_collection(struct cel_run *run, const struct val *v,
                                          const struct cel_type *type)
{
    struct cel_value made = cel_collection_new(run, type);
    made.collection->source = v;
    return made;
}

struct cel_value cel_import(struct cel_run *run, const struct val *v, const struct cel_type *type)
{
    switch (v != NULL ? v->type : VAL_NULL) {
    case VAL_NULL:
        break;
    case VAL_BOOL:
        return cel_bool(v->boolean);
    case VAL_INT:
        return type->kind == CEL_DOUBLE ? cel_double((double)v->integer) : cel_int(v->integer);
    case VAL_DOUBLE:
        if (type->kind == CEL_INT && v->real == trunc(v->real) && fabs(v->real) < 0x1p63) {
            return cel_int((int64_t)v->real);
        }
        return cel_double(v->real);
    case VAL_STRING:
        return import_string(run, v, type->kind);
    case VAL_LIST:
        return import_collection(run, v, type->kind == CEL_LIST ? type : CEL_TYPE_OF(LIST));
    case VAL_MAP:
        return import_collection(run, v,
                                 cel_kind_in(type->kind, CEL_KEYED) ? type : CEL_TYPE_OF(MAP));
    }
    return (struct cel_value){.kind = CEL_NULL};
}

const struct cel_collection *cel_open(struct cel_run *run, struct cel_value collection)
{
    struct cel_collection *c = collection.collection;
    if (c->source == NULL) {
        return c;
    }
    VAL_EACH (child, c->source) {
        bool is_field = collection.kind == CEL_OBJECT;
        const struct cel_type *type =
            is_field ? cel_type_field(c->type, val_key(child)) : c->type->element;
        struct cel_value item = cel_import(run, child, type != NULL ? type : CEL_TYPE_OF(DYN));
        if (collection.kind == CEL_LIST) {
            cel_append(run, collection, item);
        } else if (!is_field || item.kind != CEL_NULL) { /* a null field counts as absent */
            cel_insert(run, collection, cel_string(val_key(child)), item);
        }
    }
    c->source = NULL;
    return c;
}

static struct val *export_collection(struct cel_run *run, struct cel_value v, const char **error)
{
    const struct cel_collection *c = cel_open(run, v);
    struct val *out = val_new(run->arena, v.kind == CEL_LIST ? VAL_LIST : VAL_MAP);
    for (uint32_t i = 0; i < c->n; i++) {
        if (v.kind != CEL_LIST && c->keys[i].kind != CEL_STRING) {
            *error = "the keys of a map must be strings";
            return NULL;
        }
        struct val *child = cel_export(run, c->items[i], error);
        if (child == NULL) {
            return NULL;
        }
        if (v.kind != CEL_LIST) {
            val_name(run->arena, child, c->keys[i].text);
        }
        val_push(out, child);
    }
    return out;
}

static struct val *export_value(struct cel_run *run, struct cel_value v, const char **error)
{
    struct arena *a = run->arena;
    if (cel_kind_in(v.kind, CEL_COLLECTIONS)) {
        return export_collection(run, v, error);
    }
    if (v.kind == CEL_NULL || v.kind == CEL_BOOL) {
        return v.kind == CEL_NULL ? val_new(a, VAL_NULL) : val_new_bool(a, v.boolean);
    }
    if (v.kind == CEL_INT || (v.kind == CEL_UINT && v.integer >= 0)) {
        return val_new_int(a, v.integer);
    }
    if (v.kind == CEL_DOUBLE && isfinite(v.real)) {
        return val_new_double(a, v.real);
    }
    if (v.kind == CEL_BYTES) {
        return val_new_str(a, str_base64(a, v.text, BASE64_PADDED));
    }
    if (v.kind == CEL_OPTIONAL && v.optional != NULL) {
        return cel_export(run, *v.optional, error);
    }
    if (cel_kind_in(v.kind, CEL_ORDERED)) {
        return val_new_slice(a, cel_to_string(run, v).text);
    }
    *error = v.kind == CEL_ERROR
                 ? v.error
                 : str_printf(a, "type conversion error from '%s' to JSON", cel_type_name(v));
    return NULL;
}

struct val *cel_export(struct cel_run *run, struct cel_value v, const char **error)
{
    if (run->depth >= KUBE_DEPTH_MAX || !cel_descend(run)) {
        *error = "the value is too large or too deeply nested";
        return NULL;
    }
    struct val *out = export_value(run, v, error);
    run->depth--;
    return out;
}
