/* protobuf_write.c - protobuf from a tree, and straight from stored JSON.
 *
 * A nested message gets one byte for its length. If it turns out longer, its content is moved.
 * Both writers share the encoding of scalars and of embedded structs.
 */
#include "api/kube/object/protobuf.h"

#include <stdlib.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/scan.h"
#include "api/kube/object/timestamp.h"
#include "base/base64.h"
#include "base/short_text.h"
#include "base/wire.h"

#define FIELD_HEAD_BYTES_MAX ((size_t)2 * WIRE_VARINT_MAX)
#define RESOURCE_VERSION_NUMBER 6u /* in ObjectMeta */
#define SCRATCH_FIRST_BYTES 512u
#define SHORT_TEXT_BYTES 32u /* searched and copied without a call */
#define SMALL_DIGITS_MAX 18  /* so many cannot overflow */
#define ALWAYS_INLINE inline __attribute__((always_inline))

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
    struct bytes *out; /* its length is current only between output_at and output_end */
    const uint8_t *end;
    int64_t revision;
    unsigned depth;
    bool failed;
    struct arena *scratch; /* made for the first value that needs the parser */
};

/* The places in the JSON and in the output. They are passed by value to stay in registers: in
 * memory, each byte that is written would force them to be loaded again. */
struct cursor {
    const uint8_t *at;
    uint8_t *to;
};

static inline struct bytes *output_at(const struct transcoder *t, const uint8_t *to)
{
    t->out->len = (size_t)(to - t->out->data);
    return t->out;
}

static inline uint8_t *output_end(const struct transcoder *t)
{
    return t->out->data + t->out->len;
}

/* Leaves room for `bytes` behind the head. */
static ALWAYS_INLINE uint8_t *emit_head(const struct transcoder *t, uint8_t *to, uint32_t number,
                                        enum wire_type type, uint64_t value, size_t bytes)
{
    if (STRICT_BUILD || (size_t)(t->out->data + t->out->cap - to) < FIELD_HEAD_BYTES_MAX + bytes) {
        to = bytes_reserve(output_at(t, to), FIELD_HEAD_BYTES_MAX + bytes);
    }
    return wire_put_varint(wire_put_tag(to, number, type), value);
}

/* `text` is a part of the JSON. */
static ALWAYS_INLINE uint8_t *emit_text(const struct transcoder *t, uint8_t *to, uint32_t number,
                                        struct slice text)
{
    to = emit_head(t, to, number, WIRE_LEN, text.len, text.len + SHORT_TEXT_BYTES);
    if (text.len <= SHORT_TEXT_BYTES && t->end - text.data >= SHORT_TEXT_BYTES) {
        memcpy(to, text.data, SHORT_TEXT_BYTES);
    } else {
        memcpy(to, text.data, text.len);
    }
    return to + text.len;
}

static ALWAYS_INLINE size_t emit_begin(const struct transcoder *t, struct cursor *c,
                                       uint32_t number)
{
    c->to = emit_head(t, c->to, number, WIRE_LEN, 0, 0);
    return (size_t)(c->to - t->out->data);
}

static ALWAYS_INLINE uint8_t *emit_end(const struct transcoder *t, uint8_t *to, size_t mark)
{
    uint8_t *content = t->out->data + mark;
    if (to - content <= INT8_MAX) {
        content[-1] = (uint8_t)(to - content);
        return to;
    }
    kube_protobuf_end(output_at(t, to), mark);
    return output_end(t);
}

/* Returns the place to go on from. Nothing is left to read there, so all loops end. */
static inline const uint8_t *fail(struct transcoder *t)
{
    t->failed = true;
    return t->end;
}

/* The first byte of the next token; 0 at the end, which is a failure. */
static ALWAYS_INLINE uint8_t next_token(struct transcoder *t, struct cursor *c)
{
    for (; c->at < t->end; c->at++) {
        if (*c->at != ':' && *c->at != ',' && *c->at > ' ') {
            return *c->at;
        }
    }
    c->at = fail(t);
    return 0;
}

/* Is there another child? If not, step over the closing bracket. */
static ALWAYS_INLINE bool has_child(struct transcoder *t, struct cursor *c, uint8_t close)
{
    uint8_t first = next_token(t, c);
    if (first == close) {
        c->at++;
        return false;
    }
    return first != 0;
}

static ALWAYS_INLINE struct slice take_json(struct transcoder *t, struct cursor *c)
{
    struct slice json = kube_scan_value(slice_of(c->at, (size_t)(t->end - c->at)));
    c->at = json.len == 0 ? fail(t) : json.data + json.len;
    return slice_of(c->at - json.len, json.len);
}

/* The tree is valid until the next call. */
static ALWAYS_INLINE const struct val *take_tree(struct transcoder *t, struct cursor *c)
{
    if (t->scratch == NULL) {
        t->scratch = xarena_create(SCRATCH_FIRST_BYTES);
    }
    arena_reset(t->scratch);
    const struct val *v = kube_json_parse_stored(t->scratch, take_json(t, c), NULL);
    if (v == NULL) {
        c->at = fail(t);
    }
    return v;
}

/* The first quote; NULL if there is none, or a backslash comes before it. */
static ALWAYS_INLINE const uint8_t *find_quote(const uint8_t *at, const uint8_t *end)
{
#ifdef __SSE2__
    if (end - at >= SHORT_TEXT_BYTES) {
#pragma GCC unroll 2
        for (size_t i = 0; i < SHORT_TEXT_BYTES; i += sizeof(__m128i)) {
            __m128i bytes = _mm_loadu_si128((const void *)(at + i));
            int marks = _mm_movemask_epi8(_mm_or_si128(_mm_cmpeq_epi8(bytes, _mm_set1_epi8('"')),
                                                       _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\'))));
            if (marks != 0) {
                at += i + (unsigned)__builtin_ctz((unsigned)marks);
                return *at == '"' ? at : NULL;
            }
        }
    }
#endif
    const uint8_t *quote = memchr(at, '"', (size_t)(end - at));
    return quote != NULL && memchr(at, '\\', (size_t)(quote - at)) == NULL ? quote : NULL;
}

/* Takes the next token only if it is a string without escapes. */
static ALWAYS_INLINE bool take_plain(const struct transcoder *t, struct cursor *c,
                                     struct slice *text)
{
    const uint8_t *quote = *c->at == '"' ? find_quote(c->at + 1, t->end) : NULL;
    if (quote == NULL) {
        return false;
    }
    *text = slice_of(c->at + 1, (size_t)(quote - c->at) - 1);
    c->at = quote + 1;
    return true;
}

static ALWAYS_INLINE struct slice take_string(struct transcoder *t, struct cursor *c)
{
    struct slice text;
    return take_plain(t, c, &text) ? text : val_slice(take_tree(t, c), "");
}

static ALWAYS_INLINE uint64_t take_digits(const struct transcoder *t, struct cursor *c)
{
    uint64_t value = 0;
    while (c->at < t->end && *c->at >= '0' && *c->at <= '9') {
        value = value * 10 + (*c->at++ & 15u);
    }
    return value;
}

/* Takes a key, and returns its field or NULL. Stored members have the order of their type's fields,
 * so the search starts at `expected`. */
static ALWAYS_INLINE const struct kube_field *
take_key(struct transcoder *t, struct cursor *c, const struct kube_type *type, uint32_t *expected)
{
    size_t left = (size_t)(t->end - c->at);
    while (*c->at == '"' && *expected < type->n_fields) {
        const struct kube_field *field = &type->fields[(*expected)++];
        size_t len = field->name_len;
        if (len + 1 < left && c->at[len + 1] == '"' &&
            short_text_eq(slice_of(field->name, len), slice_of(c->at + 1, len))) {
            c->at += len + 2;
            return field;
        }
    }
    return kube_field_find(type, take_string(t, c));
}

/* A value that the writer of trees encodes. Most strings and small numbers need no parser. */
static struct cursor transcode_by_tree(struct transcoder *t, struct cursor c, uint32_t number,
                                       const struct kube_type *type)
{
    struct bytes *out = output_at(t, c.to);
    uint8_t first = next_token(t, &c);
    if (first == '"' && type->shape >= KUBE_BYTES && type->shape <= KUBE_MICRO_TIME) {
        size_t mark = kube_protobuf_begin(out, number);
        write_content(out, &(struct val){.type = VAL_STRING, .string = ""}, take_string(t, &c),
                      type);
        kube_protobuf_end(out, mark);
        return (struct cursor){c.at, output_end(t)};
    }
    if (first == '"' && type->shape == KUBE_STRING) {
        size_t mark = kube_protobuf_begin(out, number);
        const uint8_t *stop = codec_unescape(out, c.at + 1, t->end);
        if (stop < t->end && *stop == '"') {
            c.at = stop + 1;
        } else {
            struct slice text = take_string(t, &c);
            out->len = mark;
            bytes_add(out, text.data, text.len);
        }
        kube_protobuf_end(out, mark);
        return (struct cursor){c.at, output_end(t)};
    }
    struct cursor behind = c;
    struct val small = {.type = VAL_INT, .integer = (int64_t)take_digits(t, &behind)};
    if (behind.at > c.at && behind.at - c.at <= SMALL_DIGITS_MAX && *c.at != '0' &&
        behind.at < t->end && (*behind.at == ',' || *behind.at == '}')) {
        kube_protobuf_write_field(out, number, &small, type);
        return (struct cursor){behind.at, output_end(t)};
    }
    kube_protobuf_write_field(out, number, take_tree(t, &c), type);
    return (struct cursor){c.at, output_end(t)};
}

static struct cursor transcode_struct(struct transcoder *t, struct cursor c,
                                      const struct kube_type *type);
static struct cursor transcode_children(struct transcoder *t, struct cursor c, uint32_t number,
                                        const struct kube_type *type);

/* `first` is the result of next_token. */
static ALWAYS_INLINE struct cursor transcode_field(struct transcoder *t, struct cursor c,
                                                   uint8_t first, uint32_t number,
                                                   const struct kube_type *type)
{
    enum kube_shape shape = type->shape;
    struct slice text;
    if (first == '"' && shape == KUBE_STRING && take_plain(t, &c, &text)) {
        c.to = emit_text(t, c.to, number, text);
    } else if (first == '{' && shape == KUBE_STRUCT) {
        size_t mark = emit_begin(t, &c, number);
        c = transcode_struct(t, c, type);
        c.to = emit_end(t, c.to, mark);
    } else if (first >= '0' && first <= '9' && (shape == KUBE_INT32 || shape == KUBE_INT64)) {
        uint64_t value = take_digits(t, &c);
        c.to = emit_head(t, c.to, number, WIRE_VARINT, value, 0);
    } else if ((first == '{' && shape == KUBE_MAP) ||
               (first == '[' && shape == KUBE_LIST && !type->wrapped)) {
        c = transcode_children(t, c, number, type);
    } else if (first == '{' && shape == KUBE_RAW) {
        text = take_json(t, &c);
        size_t bytes = wire_tag_size(1) + wire_varint_size(text.len) + text.len;
        c.to = emit_text(t, emit_head(t, c.to, number, WIRE_LEN, bytes, 0), 1, text);
    } else if (shape == KUBE_BOOL) {
        take_json(t, &c);
        c.to = emit_head(t, c.to, number, WIRE_VARINT, first == 't', 0);
    } else {
        c = transcode_by_tree(t, c, number, type);
    }
    return c;
}

static struct cursor transcode_children(struct transcoder *t, struct cursor c, uint32_t number,
                                        const struct kube_type *type)
{
    if (type->shape == KUBE_LIST) {
        for (c.at++; has_child(t, &c, ']');) {
            c = transcode_field(t, c, *c.at, number, type->element);
        }
        return c;
    }
    for (c.at++; has_child(t, &c, '}');) {
        size_t mark = emit_begin(t, &c, number);
        c = transcode_field(t, c, *c.at, 1, &kube_scalar_types[KUBE_STRING]);
        uint8_t first = next_token(t, &c);
        c = transcode_field(t, c, first, 2, type->element);
        c.to = emit_end(t, c.to, mark);
    }
    return c;
}

static struct cursor transcode_struct(struct transcoder *t, struct cursor c,
                                      const struct kube_type *type)
{
    struct embedding embedding = {0};
    uint32_t expected = 0;
    c.at = ++t->depth > KUBE_STORED_DEPTH_MAX ? fail(t) : c.at + 1;
    while (has_child(t, &c, '}')) {
        const struct kube_field *field = take_key(t, &c, type, &expected);
        uint8_t first = next_token(t, &c);
        if (field == NULL || field->wire[0] == 0 || first == 'n') {
            take_json(t, &c);
            continue;
        }
        uint32_t number = field->wire[0];
        if (embedding.depth > 0 || field->wire[1] != 0) {
            number = enter_field(output_at(t, c.to), &embedding, field);
            c.to = output_end(t);
        }
        c = transcode_field(t, c, first, number, field->type);
    }
    while (embedding.depth > 0) {
        c.to = emit_end(t, c.to, embedding.marks[--embedding.depth]);
    }
    if (--t->depth == 1 && type == KUBE_TYPE(meta_v1_ObjectMeta) && t->revision != 0) {
        size_t mark = emit_begin(t, &c, RESOURCE_VERSION_NUMBER);
        kube_json_write_int(output_at(t, c.to), t->revision);
        c.to = emit_end(t, output_end(t), mark);
    }
    return c;
}

bool kube_protobuf_transcode(struct bytes *out, struct slice json, const struct kube_type *type,
                             int64_t revision)
{
    if (json.len == 0) {
        return false;
    }
    struct transcoder t = {.out = out, .end = json.data + json.len, .revision = revision};
    struct cursor c = {json.data, codec_room(out, 1)};
    if (next_token(&t, &c) != '{') {
        return false;
    }
    size_t start = out->len;
    c = transcode_struct(&t, c, type);
    arena_destroy(&t.scratch);
    out->len = t.failed ? start : (size_t)(c.to - out->data);
    return !t.failed;
}
