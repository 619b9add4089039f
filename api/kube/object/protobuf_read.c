/* protobuf_read.c - protobuf to a tree.
 *
 * Fields may come in any order, and a message that comes twice is merged. The members of a struct
 * are therefore collected by their index, and linked when its message ends.
 */
#include "api/kube/object/protobuf.h"

#include <math.h>

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/timestamp.h"
#include "base/wire.h"

#define SECONDS_MIN INT64_C(-62167219200) /* the start of the year 0 */
#define SECONDS_MAX INT64_C(253402300799) /* the end of the year 9999 */
#define NANOSECONDS_MAX 999999999u
#define PARTS_MAX 3u /* fields of the messages that stand for one JSON value */

struct decoder {
    struct arena *arena;
    size_t n_values;
    unsigned depth; /* of the tree */
    const char *error;
};

struct members {
    const struct kube_type *type;
    uint64_t present;
    struct val *values[KUBE_FIELDS_MAX]; /* set where `present` says so */
};

/* A small message by field number; absent fields are zeroed. */
struct parts {
    struct wire_field at[PARTS_MAX + 1];
};

static void fail(struct decoder *d, const char *error)
{
    if (d->error == NULL) {
        d->error = error;
    }
}

static bool next_field(struct decoder *d, struct slice *rest, struct wire_field *field)
{
    *field = (struct wire_field){0};
    if (rest->len == 0 || d->error != NULL) {
        return false;
    }
    if (wire_next(rest, field) != OK) {
        fail(d, "unexpected EOF");
    }
    return d->error == NULL;
}

static struct parts read_parts(struct decoder *d, struct slice message)
{
    struct parts parts = {0};
    for (struct wire_field field; next_field(d, &message, &field);) {
        if (field.number <= PARTS_MAX) {
            parts.at[field.number] = field;
        }
    }
    return parts;
}

static void count_value(struct decoder *d)
{
    if (d->error == NULL && ++d->n_values > KUBE_VALUES_MAX) {
        fail(d,
             str_printf(d->arena, "proto: the message has more than %u values", KUBE_VALUES_MAX));
    }
    if (d->error == NULL && d->depth > KUBE_DEPTH_MAX) {
        fail(d, str_printf(d->arena, "proto: exceeded max depth of %u", KUBE_DEPTH_MAX));
    }
}

static void count_children(struct decoder *d, const struct val *v)
{
    d->depth++;
    VAL_EACH (child, v) {
        count_value(d);
        count_children(d, child);
    }
    d->depth--;
}

static enum wire_type wire_type_of(const struct kube_type *type)
{
    if (type->shape == KUBE_INT32 || type->shape == KUBE_INT64 || type->shape == KUBE_BOOL) {
        return WIRE_VARINT;
    }
    return type->shape == KUBE_DOUBLE ? WIRE_I64 : WIRE_LEN;
}

static struct val *read_time(struct decoder *d, struct slice message, enum timestamp_form form)
{
    struct parts parts = read_parts(d, message);
    int64_t seconds = (int64_t)parts.at[1].value;
    uint64_t nanoseconds = form == TIMESTAMP_MICROS ? parts.at[2].value : 0;
    if (seconds < SECONDS_MIN || seconds > SECONDS_MAX || nanoseconds > NANOSECONDS_MAX) {
        fail(d, "proto: the time is outside the years 0 to 9999");
    }
    if (message.len == 0 || d->error != NULL) {
        return val_new(d->arena, VAL_NULL);
    }
    char text[TIMESTAMP_BYTES];
    timestamp_format(seconds * TIMESTAMP_SECOND + (int64_t)nanoseconds / 1000, form, text);
    return val_new_str(d->arena, text);
}

/* A quantity, an int-or-string or raw JSON. */
static struct val *read_boxed(struct decoder *d, struct slice message, enum kube_shape shape)
{
    struct parts parts = read_parts(d, message);
    if (shape == KUBE_QUANTITY) {
        return val_new_slice(d->arena,
                             parts.at[1].number == 0 ? slice_str("0") : parts.at[1].bytes);
    }
    if (shape == KUBE_INT_OR_STRING) {
        return parts.at[1].value == 0 ? val_new_int(d->arena, (int32_t)parts.at[2].value)
                                      : val_new_slice(d->arena, parts.at[3].bytes);
    }
    struct slice json = parts.at[1].bytes;
    struct val *v = json.len == 0 ? NULL : kube_json_parse_body(d->arena, json, &d->error);
    count_children(d, v);
    return v == NULL ? val_new(d->arena, VAL_NULL) : v;
}

static struct val *read_double(struct decoder *d, uint64_t bits)
{
    double real;
    memcpy(&real, &bits, sizeof(real));
    if (!isfinite(real)) {
        fail(d, "proto: the number is not finite");
    }
    return val_new_double(d->arena, real);
}

static struct val *read_value(struct decoder *d, struct wire_field field,
                              const struct kube_type *type, struct val *earlier);

static struct val *read_child(struct decoder *d, struct wire_field field,
                              const struct kube_type *type, struct val *earlier)
{
    d->depth++;
    if (earlier == NULL) {
        count_value(d);
    }
    bool repeated = type->shape == KUBE_LIST && !type->wrapped;
    if (field.number != 0 && field.type != wire_type_of(type) && !repeated) {
        fail(d, str_printf(d->arena, "proto: wrong wireType = %d for field %u", (int)field.type,
                           field.number));
    }
    struct val *v = read_value(d, field, type, earlier);
    d->depth--;
    return v;
}

static struct val *add_elements(struct decoder *d, struct wire_field field,
                                const struct kube_type *type, struct val *list)
{
    struct wire_field element = {.type = WIRE_VARINT};
    if (type->wrapped) {
        while (next_field(d, &field.bytes, &element)) {
            if (element.number == 1) {
                val_push(list, read_child(d, element, type->element, NULL));
            }
        }
    } else if (field.type == WIRE_LEN && wire_type_of(type->element) == WIRE_VARINT) {
        while (field.bytes.len > 0 && d->error == NULL) { /* packed numbers */
            if (wire_take_varint(&field.bytes, &element.value) != OK) {
                fail(d, "unexpected EOF");
            }
            val_push(list, read_child(d, element, type->element, NULL));
        }
    } else {
        val_push(list, read_child(d, field, type->element, NULL));
    }
    return list;
}

static struct val *add_entry(struct decoder *d, struct slice entry, const struct kube_type *type,
                             struct val *map)
{
    struct parts parts = read_parts(d, entry);
    struct val *member = read_child(d, parts.at[2], type->element, NULL);
    val_push(map, val_name(d->arena, member, parts.at[1].bytes));
    return map;
}

/* A field whose protobuf numbers start with the `len` numbers of `path`. */
static const struct kube_field *find_field(const struct kube_type *type, const uint8_t *path,
                                           size_t len)
{
    for (uint32_t low = 0, high = type->n_fields; low < high;) {
        uint32_t middle = (low + high) / 2;
        const struct kube_field *field = &type->fields[type->wire_order[middle]];
        int order = len == 1 ? field->wire[0] - path[0] : memcmp(field->wire, path, len);
        if (order == 0) {
            return field;
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return NULL;
}

/* The first `level` numbers of `path` lead to the embedded struct that `message` holds. */
static void read_members(struct decoder *d, struct slice message, struct members *m, uint8_t *path,
                         size_t level)
{
    for (struct wire_field wire; next_field(d, &message, &wire);) {
        path[level] = (uint8_t)wire.number;
        const struct kube_field *field =
            wire.number > UINT8_MAX ? NULL : find_field(m->type, path, level + 1);
        if (field == NULL) {
            continue;
        }
        if (level + 1 < KUBE_WIRE_PATH_MAX && field->wire[level + 1] != 0) {
            read_members(d, wire.bytes, m, path, level + 1);
            continue;
        }
        ptrdiff_t i = field - m->type->fields;
        struct val *earlier = (m->present >> i & 1) != 0 ? m->values[i] : NULL;
        bool is_zero = wire.bytes.len == 0 && wire.value == 0 && !field->pointer &&
                       field->type->element == NULL;
        if (earlier != NULL && field->type->element == NULL) {
            count_value(d);
        }
        if (earlier != NULL || !is_zero) {
            m->values[i] = read_child(d, wire, field->type, earlier);
            m->present |= UINT64_C(1) << i;
        }
    }
}

static struct val *read_struct(struct decoder *d, struct slice message,
                               const struct kube_type *type, const struct val *earlier)
{
    struct members m;
    m.type = type;
    m.present = kube_fields_of(earlier, type, m.values);
    uint8_t path[KUBE_WIRE_PATH_MAX];
    read_members(d, message, &m, path, 0);
    if (type->shape == KUBE_UNION) { /* the last alternative that is set counts */
        return m.present != 0
                   ? m.values[63 - __builtin_clzll(m.present)]
                   : val_new(d->arena,
                             type->fields[0].type->shape == KUBE_BOOL ? VAL_BOOL : VAL_NULL);
    }
    struct val *map = val_new_map(d->arena);
    for (uint64_t rest = m.present; rest != 0; rest &= rest - 1) {
        int i = __builtin_ctzll(rest);
        if (!codec_is_zero(m.values[i], &type->fields[i])) {
            val_add(map, type->fields[i].name, m.values[i]);
        }
    }
    return map;
}

/* Never NULL. `earlier` is what the same field has given so far. */
static struct val *read_value(struct decoder *d, struct wire_field field,
                              const struct kube_type *type, struct val *earlier)
{
    struct arena *a = d->arena;
    switch (type->shape) {
    case KUBE_STRING:
        return val_new_slice(a, field.bytes);
    case KUBE_INT32:
        return val_new_int(a, (int32_t)field.value);
    case KUBE_INT64:
        return val_new_int(a, (int64_t)field.value);
    case KUBE_BOOL:
        return val_new_bool(a, field.value != 0);
    case KUBE_DOUBLE:
        return read_double(d, field.value);
    case KUBE_BYTES:
        return val_new_str(a, str_base64(a, field.bytes, BASE64_PADDED));
    case KUBE_TIME:
        return read_time(d, field.bytes, TIMESTAMP_SECONDS);
    case KUBE_MICRO_TIME:
        return read_time(d, field.bytes, TIMESTAMP_MICROS);
    case KUBE_QUANTITY:
    case KUBE_INT_OR_STRING:
    case KUBE_RAW:
        return read_boxed(d, field.bytes, type->shape);
    case KUBE_LIST:
        return add_elements(d, field, type, earlier == NULL ? val_new_list(a) : earlier);
    case KUBE_MAP:
        return add_entry(d, field.bytes, type, earlier == NULL ? val_new_map(a) : earlier);
    case KUBE_UNION:
        earlier = NULL;
        break;
    case KUBE_STRUCT:
        break;
    }
    return read_struct(d, field.bytes, type, earlier);
}

static struct val *read_envelope(struct decoder *d, struct slice message,
                                 const struct kube_type *fallback)
{
    struct parts envelope = read_parts(d, message);
    struct parts names = read_parts(d, envelope.at[1].bytes);
    struct val *head = val_new_map(d->arena);
    const char *kind = val_add(head, "kind", val_new_slice(d->arena, names.at[2].bytes))->string;
    const char *version =
        val_add(head, "apiVersion", val_new_slice(d->arena, names.at[1].bytes))->string;
    const struct kube_type *type = kube_type_of_kind(version, kind);
    if (type == NULL && (fallback == NULL || fallback->custom != NULL)) {
        fail(d, str_printf(d->arena, "no kind %s is registered for version %s",
                           str_quote(d->arena, kind), str_quote(d->arena, version)));
        return NULL;
    }
    return read_struct(d, envelope.at[2].bytes, type == NULL ? fallback : type, head);
}

bool kube_protobuf_is(struct slice data)
{
    return data.len >= sizeof(KUBE_PROTOBUF_MAGIC) &&
           memcmp(data.data, KUBE_PROTOBUF_MAGIC, sizeof(KUBE_PROTOBUF_MAGIC)) == 0;
}

struct val *kube_protobuf_parse(struct arena *a, struct slice data,
                                const struct kube_type *fallback, const char **error)
{
    const size_t magic = sizeof(KUBE_PROTOBUF_MAGIC);
    struct decoder d = {.arena = a};
    struct val *v = NULL;
    if (data.len == 0) {
        fail(&d, "empty data");
    } else if (!kube_protobuf_is(data)) {
        fail(&d, "provided data does not appear to be a protobuf message, expected prefix [107 56 "
                 "115 0]");
    } else if (data.len == magic) {
        fail(&d, "empty body");
    } else {
        v = read_envelope(&d, slice_of(data.data + magic, data.len - magic), fallback);
    }
    if (d.error != NULL && error != NULL) {
        *error = d.error;
    }
    return d.error == NULL ? v : NULL;
}
