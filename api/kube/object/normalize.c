/* normalize.c - one walk over a tree and its type.
 *
 * The way from the root is a chain of steps on the stack. It becomes text only for a message.
 */
#include "api/kube/object/normalize.h"

#include <math.h>

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/object/words.h"
#include "base/dict.h"
#include "base/scratch.h"

#define LINEAR_MEMBERS_MAX 12u   /* a larger map is searched for equal keys through a dict */
#define SHOWN_KEY_BYTES_MAX 512u /* of each key in a finding; the rest is cut */

struct step {
    const struct step *up;
    struct slice key; /* without data in a list */
    size_t index;
    const struct kube_type *owner; /* of `field` */
    const struct kube_field *field;
};

struct walk {
    struct arena *arena;
    struct val *findings;
    unsigned n_findings; /* repeated ones included */
    const char *error;
};

/* The JSON type of a shape's zero value, and the name of the shape in Go. */
static const struct {
    enum val_type zero;
    const char *go_name;
} shapes[] = {
    [KUBE_STRING] = {VAL_STRING, "string"},
    [KUBE_INT32] = {VAL_INT, "int32"},
    [KUBE_INT64] = {VAL_INT, "int64"},
    [KUBE_BOOL] = {VAL_BOOL, "bool"},
    [KUBE_DOUBLE] = {VAL_INT, "float64"},
    [KUBE_BYTES] = {VAL_STRING, "[]uint8"},
    [KUBE_QUANTITY] = {VAL_INT, "resource.Quantity"},
    [KUBE_INT_OR_STRING] = {VAL_INT, "int32"},
    [KUBE_TIME] = {VAL_NULL, "string"},
    [KUBE_MICRO_TIME] = {VAL_NULL, "string"},
    [KUBE_RAW] = {VAL_NULL, "v1.JSON"},
    [KUBE_LIST] = {VAL_LIST, "[]"},
    [KUBE_MAP] = {VAL_MAP, "map[string]"},
    [KUBE_STRUCT] = {VAL_MAP, ""},
    [KUBE_UNION] = {VAL_NULL, ""},
};

static void write_path(struct bytes *out, const struct step *at)
{
    if (at->up != NULL) {
        write_path(out, at->up);
    }
    if (at->key.data == NULL) {
        bytes_printf(out, "[%zu]", at->index);
        return;
    }
    bytes_add_str(out, at->up == NULL ? "" : ".");
    bytes_add(out, at->key.data,
              at->key.len < SHOWN_KEY_BYTES_MAX ? at->key.len : SHOWN_KEY_BYTES_MAX);
}

static void report(struct walk *w, const char *problem, const struct step *at)
{
    if (w->findings == NULL || w->n_findings == KUBE_FINDINGS_MAX) {
        return;
    }
    w->n_findings++;
    struct bytes path = {0};
    write_path(&path, at);
    const char *text =
        str_printf(w->arena, "%s field %s", problem, str_quote_slice(w->arena, bytes_slice(&path)));
    bytes_deinit(&path);
    if (!val_contains(w->findings, text)) {
        words_add(w->arena, w->findings, text);
    }
}

static const char *go_type_name(struct arena *a, const struct kube_type *type)
{
    const char *dot = strchr(type->name, '.');
    if (dot != NULL) {
        return dot + 1;
    }
    if (type->shape == KUBE_MAP && type->element->shape == KUBE_QUANTITY) {
        return "v1.ResourceList";
    }
    return str_printf(a, "%s%s", shapes[type->shape].go_name,
                      type->element == NULL ? "" : go_type_name(a, type->element));
}

/* Go names the innermost struct, and then all fields from the root on. */
static void mismatch(struct walk *w, const struct val *v, const struct kube_type *type,
                     const struct step *at)
{
    static const char *const json_names[] = {"null",   "bool",  "number", "number",
                                             "string", "array", "object"};
    struct arena *a = w->arena;
    const char *found = json_names[v->type];
    if ((v->type == VAL_INT || v->type == VAL_DOUBLE) && shapes[type->shape].zero == VAL_INT) {
        const char *text = kube_json_text(a, v);
        int64_t whole;
        found = str_printf(a, "number %s%s", text,
                           v->type == VAL_DOUBLE && str_to_int(text, &whole) ? ".0" : "");
    }
    const struct kube_type *owner = NULL;
    const char *path = "";
    for (; at != NULL; at = at->up) {
        if (at->field != NULL) {
            const char *embedded = at->field->embedded_in;
            owner = owner == NULL ? at->owner : owner;
            path =
                str_printf(a, ".%s%s%s", embedded == NULL ? "" : embedded, at->field->name, path);
        }
    }
    const char *target =
        owner == NULL ? "value"
                      : str_printf(a, "struct field %s%s", kube_type_short_name(owner), path);
    w->error = str_printf(a, "json: cannot unmarshal %s into Go %s of type %s", found, target,
                          go_type_name(a, type));
}

static void set_string(struct val *v, const char *string)
{
    v->type = VAL_STRING;
    v->string = string;
    v->len = (uint32_t)strlen(string);
}

static void visit_quantity(struct walk *w, struct val *v)
{
    struct slice text = v->type == VAL_STRING ? val_text(v->string, v->len)
                                              : slice_str(kube_json_text(w->arena, v));
    while (text.len > 0 && (text.data[0] == ' ' || text.data[text.len - 1] == ' ')) {
        text = slice_of(text.data + (text.data[0] == ' '), text.len - 1);
    }
    const char *canonical = NULL;
    w->error = quantity_canonical(w->arena, text, &canonical);
    if (w->error == NULL) {
        set_string(v, canonical);
    }
}

/* Whether a valid time is written as timestamp_text would write it. */
static bool is_canonical_time(struct slice text, enum timestamp_form form)
{
    return form == TIMESTAMP_SECONDS && text.len == strlen("2006-01-02T15:04:05Z") &&
           text.data[strlen("2006-01-02T15")] == ':' && text.data[text.len - 1] == 'Z';
}

static void visit_time(struct walk *w, struct val *v, enum timestamp_form form)
{
    struct slice text = val_text(v->string, v->len);
    int64_t time_us = 0;
    if (!timestamp_parse(text, form, &time_us)) {
        w->error = timestamp_error(w->arena, text, form);
    } else if (time_us == TIMESTAMP_ZERO) {
        val_assign(v, val_new(w->arena, VAL_NULL));
    } else if (!is_canonical_time(text, form)) {
        set_string(v, timestamp_text(w->arena, time_us, form));
        /* A time zone can move the year outside 0000 to 9999, which no client could read. */
        w->error = timestamp_error(w->arena, val_text(v->string, v->len), form);
    }
}

/* Go also reads bytes from a list of numbers, which is what serde writes. */
static void visit_byte_list(struct walk *w, struct val *list, const struct step *at)
{
    static const struct kube_type byte = {.shape = KUBE_INT32, .name = ".uint8"};
    uint8_t *data = xarena_alloc(w->arena, (size_t)list->len + 1);
    size_t len = 0;
    VAL_EACH (element, list) {
        int64_t number = element->type == VAL_NULL ? 0 : val_int_or(element, "", -1);
        if (number < 0 || number > UINT8_MAX) {
            mismatch(w, element, &byte, at);
            return;
        }
        data[len++] = (uint8_t)number;
    }
    set_string(list, str_base64(w->arena, slice_of(data, len), BASE64_PADDED));
}

static void visit_bytes(struct walk *w, struct val *v)
{
    struct slice data = {0};
    if (str_unbase64(w->arena, val_text(v->string, v->len), BASE64_PADDED, &data)) {
        set_string(v, str_base64(w->arena, data, BASE64_PADDED));
    } else {
        w->error = str_printf(w->arena, "illegal base64 data at input byte %zu", data.len);
    }
}

static void visit(struct walk *w, struct val *v, const struct kube_type *type,
                  const struct step *at);

static void visit_list(struct walk *w, struct val *list, const struct kube_type *type,
                       const struct step *up)
{
    struct step at = {.up = up};
    VAL_EACH (element, list) {
        visit(w, element, type, &at);
        at.index++;
    }
}

/* The first member of `map` that has the key of `member`. */
static struct val *first_with_key(struct dict *seen, const struct val *map, struct val *member)
{
    if (seen->n == 0 && map->len <= LINEAR_MEMBERS_MAX) {
        return val_get_slice(map, val_key(member));
    }
    struct val *first = dict_get(seen, val_key(member));
    if (first == NULL) {
        dict_put(seen, val_key(member), member);
    }
    return first == NULL ? member : first;
}

static void visit_map(struct walk *w, struct val *map, const struct kube_type *type,
                      const struct step *up)
{
    struct dict seen = {0};
    struct val *previous = NULL;
    VAL_EACH (member, map) {
        struct step at = {.up = up, .key = val_key(member)};
        struct val *first = first_with_key(&seen, map, member);
        if (first != member) {
            report(w, "duplicate", &at);
        }
        visit(w, member, type, &at);
        if (first != member) {
            val_assign(first, val_detach_after(map, previous));
        } else {
            previous = member;
        }
    }
    dict_deinit(&seen);
}

/* Go decodes a repeated field into the same variable, so two objects are joined. The members that
 * they have in common are resolved when the joined object is visited. */
static void absorb(struct val *first, struct val *again, const struct kube_type *type)
{
    if (first->type != VAL_MAP || again->type != VAL_MAP || type->shape == KUBE_RAW) {
        val_assign(first, again);
        return;
    }
    while (again->len > 0) {
        val_push(first, val_detach_after(again, NULL));
    }
}

static void visit_struct(struct walk *w, struct val *v, const struct kube_type *type,
                         const struct step *up)
{
    struct val *members[KUBE_FIELDS_MAX] SCRATCH;
    const struct kube_field *fields[KUBE_FIELDS_MAX] SCRATCH; /* of the first members */
    size_t n = 0;
    uint64_t present = 0;
    uint64_t repeated = 0;
    struct val *previous = NULL;
    VAL_EACH (member, v) {
        const struct kube_field *field = kube_field_find(type, val_key(member));
        uint64_t bit = field == NULL ? 0 : UINT64_C(1) << (field - type->fields);
        if (field != NULL && (present & bit) != 0) {
            absorb(members[field - type->fields], val_detach_after(v, previous), field->type);
            repeated |= bit;
            continue;
        }
        if (field != NULL) {
            members[field - type->fields] = member;
            present |= bit;
        }
        if (n < KUBE_FIELDS_MAX) {
            fields[n++] = field;
        }
        previous = member;
    }
    previous = NULL;
    size_t i = 0;
    VAL_EACH (member, v) {
        const struct kube_field *field =
            i < n ? fields[i++] : kube_field_find(type, val_key(member));
        struct step at = {.up = up, .key = val_key(member), .owner = type, .field = field};
        if (field == NULL || (repeated >> (field - type->fields) & 1) != 0) {
            report(w, field == NULL ? "unknown" : "duplicate", &at);
        }
        if (field != NULL && member->type != VAL_NULL) {
            visit(w, member, field->type, &at);
        }
        if (field == NULL || field->gated || codec_is_zero(member, field)) {
            val_detach_after(v, previous);
        } else {
            previous = member;
        }
    }
}

static bool fits(const struct val *v, enum kube_shape shape)
{
    if (shape == KUBE_INT32 || shape == KUBE_INT_OR_STRING) {
        return v->type == VAL_INT ? v->integer >= INT32_MIN && v->integer <= INT32_MAX
                                  : v->type == VAL_STRING && shape == KUBE_INT_OR_STRING;
    }
    if (shape == KUBE_TIME || shape == KUBE_MICRO_TIME) {
        return v->type == VAL_STRING;
    }
    return v->type == shapes[shape].zero || shape == KUBE_QUANTITY || shape == KUBE_RAW ||
           shape == KUBE_UNION || (shape == KUBE_DOUBLE && v->type == VAL_DOUBLE);
}

static void visit(struct walk *w, struct val *v, const struct kube_type *type,
                  const struct step *at)
{
    enum kube_shape shape = type->shape;
    if (v->type == VAL_NULL && shapes[shape].zero != VAL_NULL) {
        val_assign(v, val_new(w->arena, shapes[shape].zero));
    }
    if (w->error != NULL || v->type == VAL_NULL) {
        return;
    }
    if (shape == KUBE_BYTES && v->type == VAL_LIST) {
        visit_byte_list(w, v, at);
    } else if (!fits(v, shape)) {
        mismatch(w, v, type, at);
    } else if (shape == KUBE_STRUCT) {
        visit_struct(w, v, type, at);
    } else if (shape == KUBE_MAP) {
        visit_map(w, v, type->element, at);
        val_sort_keys(v);
    } else if (shape == KUBE_QUANTITY) {
        visit_quantity(w, v);
    } else if (shape == KUBE_TIME || shape == KUBE_MICRO_TIME) {
        visit_time(w, v, shape == KUBE_TIME ? TIMESTAMP_SECONDS : TIMESTAMP_MICROS);
    } else if (shape == KUBE_BYTES) {
        visit_bytes(w, v);
    } else if (shape == KUBE_UNION) {
        struct walk lenient = {.arena = w->arena}; /* Go reports no unknown fields in a union */
        visit(&lenient, v, kube_union_choice(type, v)->type, at);
        w->error = lenient.error;
    } else if (v->type == VAL_LIST) {
        visit_list(w, v, shape == KUBE_RAW ? type : type->element, at);
    } else if (v->type == VAL_MAP) {
        visit_map(w, v, type, at);
    }
}

const char *kube_normalize(struct arena *a, struct val *v, const struct kube_type *type,
                           struct val *findings)
{
    struct walk w = {.arena = a, .findings = findings};
    visit(&w, v, type == NULL || type->custom != NULL ? &kube_scalar_types[KUBE_RAW] : type, NULL);
    return w.error;
}

const char *kube_findings_fault(struct arena *a, const struct val *findings)
{
    if (findings->len == 0) {
        return NULL;
    }
    struct bytes text = {0};
    bytes_add_str(&text, "strict decoding error: ");
    VAL_EACH (finding, findings) {
        bool first = finding == findings->first;
        if (str_starts(finding->string, "line ")) {
            bytes_printf(&text, "%s\n  %s", first ? "yaml: unmarshal errors:" : "",
                         finding->string);
        } else {
            bytes_printf(&text, "%s%s", first ? "" : ", ", finding->string);
        }
    }
    return str_take_bytes(a, &text);
}

void kube_make_numbers_whole(struct val *v)
{
    if (val_is(v, VAL_DOUBLE) && fabs(v->real) < 0x1p63 && v->real == trunc(v->real)) {
        val_assign(v, &(struct val){.type = VAL_INT, .integer = (int64_t)v->real});
    }
    VAL_EACH (child, v) {
        kube_make_numbers_whole(child);
    }
}

const struct kube_field *kube_union_choice(const struct kube_type *type, const struct val *v)
{
    const struct kube_field *choice = &type->fields[type->n_fields - 1];
    while (choice > type->fields && !val_is(v, shapes[choice->type->shape].zero)) {
        choice--;
    }
    return choice;
}
