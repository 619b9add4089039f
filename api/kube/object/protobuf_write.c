/* protobuf_write.c - protobuf from a tree, and straight from stored JSON.
 *
 * A nested message gets one byte for its length. If it turns out longer, its content is moved.
 * Both writers share the encoding of scalars and of embedded structs.
 */
#include "api/kube/object/protobuf.h"

#include <stdlib.h>

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/scan.h"
#include "api/kube/object/timestamp.h"
#include "base/base64.h"
#include "base/wire.h"

#define FIELD_HEAD_BYTES_MAX ((size_t)2 * WIRE_VARINT_MAX)
#define RESOURCE_VERSION_NUMBER 6u /* in ObjectMeta */
#define SCRATCH_FIRST_BYTES 512u

/* The messages of embedded structs that are open inside one struct. */
struct embedding {
    unsigned depth;
    uint8_t numbers[KUBE_WIRE_PATH_MAX];
    size_t marks[KUBE_WIRE_PATH_MAX];
};

static inline void put_head(struct bytes *out, uint32_t number, enum wire_type type, uint64_t value)
{
    uint8_t *at = wire_put_tag(codec_room(out, FIELD_HEAD_BYTES_MAX), number, type);
    out->len = (size_t)(wire_put_varint(at, value) - out->data);
}

static inline void put_int(struct bytes *out, uint32_t number, int64_t value)
{
    put_head(out, number, WIRE_VARINT, (uint64_t)value);
}

static inline void put_string(struct bytes *out, uint32_t number, struct slice s)
{
    put_head(out, number, WIRE_LEN, s.len);
    if (s.len > 0) {
        memcpy(codec_room(out, s.len), s.data, s.len);
        out->len += s.len;
    }
}

static void put_double(struct bytes *out, uint32_t number, double real)
{
    uint64_t bits;
    memcpy(&bits, &real, sizeof(bits));
    bits = htole64(bits);
    uint8_t *end = wire_put_tag(codec_room(out, WIRE_VARINT_MAX), number, WIRE_I64);
    out->len = (size_t)(end - out->data);
    bytes_add(out, &bits, sizeof(bits));
}

size_t kube_protobuf_begin(struct bytes *out, uint32_t number)
{
    put_head(out, number, WIRE_LEN, 0);
    return out->len;
}

void kube_protobuf_end(struct bytes *out, size_t mark)
{
    size_t len = out->len - mark;
    size_t extra = wire_varint_size(len) - 1;
    if (extra > 0) {
        codec_room(out, extra);
        memmove(out->data + mark + extra, out->data + mark, len);
        out->len += extra;
    }
    wire_put_varint(out->data + mark - 1, len);
}

static inline void leave_embedded(struct bytes *out, struct embedding *e, unsigned depth)
{
    while (e->depth > depth) {
        kube_protobuf_end(out, e->marks[--e->depth]);
    }
}

/* Open the messages that `field` is embedded in, close all others, and return its own number. */
static inline uint32_t enter_field(struct bytes *out, struct embedding *e,
                                   const struct kube_field *field)
{
    unsigned level = 0;
    while (level < e->depth && e->numbers[level] == field->wire[level]) {
        level++;
    }
    leave_embedded(out, e, level);
    for (; level + 1 < KUBE_WIRE_PATH_MAX && field->wire[level + 1] != 0; level++) {
        e->numbers[level] = field->wire[level];
        e->marks[level] = kube_protobuf_begin(out, field->wire[level]);
    }
    e->depth = level;
    return field->wire[level];
}

static void write_time(struct bytes *out, struct slice text, enum timestamp_form form)
{
    int64_t time_us = 0;
    if (text.len > 0 && timestamp_parse(text, form, &time_us)) {
        int64_t fraction = (time_us % TIMESTAMP_SECOND + TIMESTAMP_SECOND) % TIMESTAMP_SECOND;
        put_int(out, 1, (time_us - fraction) / TIMESTAMP_SECOND);
        put_int(out, 2, form == TIMESTAMP_MICROS ? fraction * 1000 : 0);
    }
}

static void write_elements(struct bytes *out, uint32_t number, const struct val *list,
                           const struct kube_type *type)
{
    VAL_EACH (element, list) {
        kube_protobuf_write_field(out, number, element, type);
    }
}

static void write_entries(struct bytes *out, uint32_t number, const struct val *map,
                          const struct kube_type *type)
{
    struct val *copies = NULL;
    for (const struct val *entry = codec_sorted(map, &copies); entry != NULL; entry = entry->next) {
        size_t mark = kube_protobuf_begin(out, number);
        put_string(out, 1, val_key(entry));
        kube_protobuf_write_field(out, 2, entry, type);
        kube_protobuf_end(out, mark);
    }
    free(copies);
}

static void write_union(struct bytes *out, const struct val *v, const struct kube_type *type)
{
    const struct kube_field *choice = kube_union_choice(type, v);
    if (choice != type->fields && type->fields[0].type->shape == KUBE_BOOL) {
        put_int(out, 1, true); /* a schema for additional properties also allows them */
    }
    kube_protobuf_write_field(out, choice->wire[0], v, choice->type);
}

/* The content of a length-delimited field. `text` is that of `v`, if it is a string. */
static void write_content(struct bytes *out, const struct val *v, struct slice text,
                          const struct kube_type *type)
{
    enum kube_shape shape = type->shape;
    if (shape == KUBE_STRING) {
        bytes_add(out, text.data, text.len);
    } else if (shape == KUBE_STRUCT) {
        kube_protobuf_write_message(out, v, type);
    } else if (shape == KUBE_TIME || shape == KUBE_MICRO_TIME) {
        write_time(out, text, shape == KUBE_TIME ? TIMESTAMP_SECONDS : TIMESTAMP_MICROS);
    } else if (shape == KUBE_QUANTITY) {
        put_string(out, 1, text.len > 0 ? text : slice_str("0"));
    } else if (shape == KUBE_INT_OR_STRING) {
        put_int(out, 1, val_is(v, VAL_STRING));
        put_int(out, 2, val_int(v, ""));
        put_string(out, 3, text);
    } else if (shape == KUBE_BYTES) {
        size_t start = out->len;
        if (base64_decode(text, out) != OK) {
            out->len = start; /* cannot happen to a normalized value */
        }
    } else if (shape == KUBE_LIST) {
        write_elements(out, 1, v, type->element);
    } else if (val_has(v, "") && shape == KUBE_UNION) {
        write_union(out, v, type);
    } else if (val_has(v, "")) {
        size_t mark = kube_protobuf_begin(out, 1);
        kube_json_write(out, v);
        kube_protobuf_end(out, mark);
    }
}

void kube_protobuf_write_field(struct bytes *out, uint32_t number, const struct val *v,
                               const struct kube_type *type)
{
    if (type->shape == KUBE_INT32 || type->shape == KUBE_INT64) {
        put_int(out, number, val_int(v, ""));
    } else if (type->shape == KUBE_BOOL) {
        put_int(out, number, val_bool(v, ""));
    } else if (type->shape == KUBE_DOUBLE) {
        put_double(out, number, val_is(v, VAL_DOUBLE) ? v->real : (double)val_int(v, ""));
    } else if (type->shape == KUBE_LIST && !type->wrapped) {
        write_elements(out, number, v, type->element);
    } else if (type->shape == KUBE_MAP) {
        write_entries(out, number, v, type->element);
    } else {
        size_t mark = kube_protobuf_begin(out, number);
        write_content(out, v, val_slice(v, ""), type);
        kube_protobuf_end(out, mark);
    }
}

void kube_protobuf_write_message(struct bytes *out, const struct val *v,
                                 const struct kube_type *type)
{
    struct val *members[KUBE_FIELDS_MAX];
    uint64_t present = kube_fields_of(v, type, members);
    struct embedding embedding = {0};
    for (uint32_t n = 0; n < type->n_fields; n++) {
        unsigned i = type->wire_order[n];
        const struct kube_field *field = &type->fields[i];
        uint32_t number = enter_field(out, &embedding, field);
        bool has_value = (present >> i & 1) != 0 && members[i]->type != VAL_NULL;
        bool optional = field->pointer || field->type->wrapped || field->type->shape == KUBE_BYTES;
        if (number != 0 && (has_value || !optional)) {
            kube_protobuf_write_field(out, number, has_value ? members[i] : NULL, field->type);
        }
    }
    leave_embedded(out, &embedding, 0);
}

void kube_protobuf_envelope_head(struct bytes *out, const char *api_version, const char *kind,
                                 size_t message_bytes)
{
    bytes_add(out, KUBE_PROTOBUF_MAGIC, sizeof(KUBE_PROTOBUF_MAGIC));
    size_t mark = kube_protobuf_begin(out, 1);
    put_string(out, 1, slice_str(api_version));
    put_string(out, 2, slice_str(kind));
    kube_protobuf_end(out, mark);
    put_head(out, 2, WIRE_LEN, message_bytes);
}

void kube_protobuf_envelope_tail(struct bytes *out)
{
    put_head(out, 3, WIRE_LEN, 0); /* contentEncoding */
    put_head(out, 4, WIRE_LEN, 0); /* contentType */
}

size_t kube_protobuf_envelope_begin(struct bytes *out, const char *api_version, const char *kind)
{
    kube_protobuf_envelope_head(out, api_version, kind, 0);
    return out->len;
}

void kube_protobuf_envelope_end(struct bytes *out, size_t mark)
{
    kube_protobuf_end(out, mark);
    kube_protobuf_envelope_tail(out);
}

void kube_protobuf_write(struct bytes *out, const struct val *v, const struct kube_type *type)
{
    size_t mark = kube_protobuf_envelope_begin(out, val_str(v, "apiVersion"), val_str(v, "kind"));
    kube_protobuf_write_message(out, v, type);
    kube_protobuf_envelope_end(out, mark);
}

/* --- from stored JSON --- */

struct transcoder {
    struct bytes *out;
    const uint8_t *at, *end;
    int64_t revision;
    unsigned depth;
    bool failed;
    struct arena *scratch; /* made for the first value that needs the parser */
};

/* The first byte of the next token; 0 at the end and after a failure. */
static inline uint8_t next_token(struct transcoder *t)
{
    t->at = codec_skip_separators(t->at, t->end);
    t->failed |= t->at == t->end;
    return t->failed ? 0 : *t->at;
}

/* Is there another child? If not, step over the closing bracket. */
static inline bool has_child(struct transcoder *t, uint8_t close)
{
    bool closes = next_token(t) == close;
    t->at += closes;
    return !closes && !t->failed;
}

static struct slice take_json(struct transcoder *t)
{
    struct slice json = kube_scan_value(slice_of(t->at, (size_t)(t->end - t->at)));
    t->failed |= json.len == 0;
    t->at = json.len == 0 ? t->end : json.data + json.len;
    return json;
}

/* The tree is valid until the next call. */
static const struct val *take_tree(struct transcoder *t)
{
    if (t->scratch == NULL) {
        t->scratch = xarena_create(SCRATCH_FIRST_BYTES);
    }
    arena_reset(t->scratch);
    const struct val *v = kube_json_parse_stored(t->scratch, take_json(t), NULL);
    t->failed |= v == NULL;
    return v;
}

static inline struct slice take_string(struct transcoder *t)
{
    bool escaped = false;
    const uint8_t *start = t->at;
    const uint8_t *end = *start == '"' ? codec_string_end(start, t->end, &escaped) : NULL;
    if (end == NULL || escaped) {
        return val_slice(take_tree(t), "");
    }
    t->at = end;
    return slice_of(start + 1, (size_t)(end - start) - 2);
}

static void transcode_field(struct transcoder *t, uint32_t number, const struct kube_type *type);

static void transcode_struct(struct transcoder *t, const struct kube_type *type)
{
    struct embedding embedding = {0};
    t->failed |= ++t->depth > KUBE_STORED_DEPTH_MAX;
    for (t->at++; has_child(t, '}');) {
        const struct kube_field *field = kube_field_find(type, take_string(t));
        if (field == NULL || field->wire[0] == 0 || next_token(t) == 'n') {
            take_json(t);
        } else {
            transcode_field(t, enter_field(t->out, &embedding, field), field->type);
        }
    }
    leave_embedded(t->out, &embedding, 0);
    if (--t->depth == 1 && type == KUBE_TYPE(meta_v1_ObjectMeta) && t->revision != 0) {
        size_t mark = kube_protobuf_begin(t->out, RESOURCE_VERSION_NUMBER);
        kube_json_write_int(t->out, t->revision);
        kube_protobuf_end(t->out, mark);
    }
}

static void transcode_field(struct transcoder *t, uint32_t number, const struct kube_type *type)
{
    uint8_t first = next_token(t);
    if (first == '"' && type->shape == KUBE_STRING) {
        put_string(t->out, number, take_string(t));
    } else if (first == '"' && type->shape >= KUBE_BYTES && type->shape <= KUBE_MICRO_TIME) {
        size_t mark = kube_protobuf_begin(t->out, number);
        write_content(t->out, &(struct val){.type = VAL_STRING, .string = ""}, take_string(t),
                      type);
        kube_protobuf_end(t->out, mark);
    } else if (first == '{' && (type->shape == KUBE_STRUCT || type->shape == KUBE_RAW)) {
        size_t mark = kube_protobuf_begin(t->out, number);
        if (type->shape == KUBE_STRUCT) {
            transcode_struct(t, type);
        } else {
            put_string(t->out, 1, take_json(t));
        }
        kube_protobuf_end(t->out, mark);
    } else if (first == '{' && type->shape == KUBE_MAP) {
        for (t->at++; has_child(t, '}');) {
            size_t mark = kube_protobuf_begin(t->out, number);
            put_string(t->out, 1, take_string(t));
            transcode_field(t, 2, type->element);
            kube_protobuf_end(t->out, mark);
        }
    } else if (first == '[' && type->shape == KUBE_LIST && !type->wrapped) {
        for (t->at++; has_child(t, ']');) {
            transcode_field(t, number, type->element);
        }
    } else if (type->shape == KUBE_BOOL) {
        take_json(t);
        put_int(t->out, number, first == 't');
    } else if (first >= '0' && first <= '9' &&
               (type->shape == KUBE_INT32 || type->shape == KUBE_INT64)) {
        uint64_t value = 0;
        while (t->at < t->end && *t->at >= '0' && *t->at <= '9') {
            value = value * 10 + (*t->at++ & 15u);
        }
        put_head(t->out, number, WIRE_VARINT, value);
    } else {
        kube_protobuf_write_field(t->out, number, take_tree(t), type);
    }
}

bool kube_protobuf_transcode(struct bytes *out, struct slice json, const struct kube_type *type,
                             int64_t revision)
{
    if (json.len == 0) {
        return false;
    }
    struct transcoder t = {
        .out = out, .at = json.data, .end = json.data + json.len, .revision = revision};
    if (next_token(&t) != '{') {
        return false;
    }
    size_t start = out->len;
    transcode_struct(&t, type);
    arena_destroy(&t.scratch);
    if (t.failed) {
        out->len = start;
    }
    return !t.failed;
}
