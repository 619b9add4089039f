/* record.c - revision keys, KeyValues and their checksum.
 *
 * Backend key   0..7 main, big-endian; 8 '_'; 9..16 sub, big-endian; 17 't' when it is a tombstone.
 * Stored value  the encoded KeyValue, then 8 bytes of checksum, big-endian.
 * Checksum      hash64 of (backend key, hash64 of the KeyValue as 8 bytes big-endian): one pass
 * over the long part, and a record that landed under another key does not verify.
 *
 * Every KeyValue field number is below 16, so a tag is one byte.
 */
#include "engine/record.h"

#include <endian.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/wire.h"

enum kv_field { KV_KEY = 1, KV_CREATE = 2, KV_MOD = 3, KV_VERSION = 4, KV_VALUE = 5, KV_LEASE = 6 };

#define SEPARATOR ((uint8_t)'_')
#define TOMBSTONE ((uint8_t)'t')

static uint8_t *put_be64(uint8_t *p, uint64_t v)
{
    v = htobe64(v);
    memcpy(p, &v, sizeof(v));
    return p + 8;
}

static uint64_t take_be64(const uint8_t *p)
{
    uint64_t v;
    memcpy(&v, p, sizeof(v));
    return be64toh(v);
}

size_t record_key_encode(uint8_t out[RECORD_KEY_BYTES_MAX], struct rev r, bool tombstone)
{
    ASSERT(r.main >= 0);
    ASSERT(r.sub >= 0);
    uint8_t *p = put_be64(out, (uint64_t)r.main);
    *p++ = SEPARATOR;
    p = put_be64(p, (uint64_t)r.sub);
    if (tombstone) {
        *p++ = TOMBSTONE;
    }
    return (size_t)(p - out);
}

enum err record_key_decode(struct slice key, struct rev *r, bool *tombstone)
{
    bool marked = key.len == RECORD_KEY_BYTES_MAX;
    if ((!marked && key.len != RECORD_KEY_BYTES) || key.data[8] != SEPARATOR ||
        (marked && key.data[RECORD_KEY_BYTES] != TOMBSTONE)) {
        return ERR_CORRUPT;
    }
    uint64_t revision = take_be64(key.data);
    uint64_t sub = take_be64(key.data + 9);
    if (revision > INT64_MAX || sub > INT64_MAX) {
        return ERR_CORRUPT;
    }
    *r = (struct rev){(int64_t)revision, (int64_t)sub};
    *tombstone = marked;
    return OK;
}

static size_t int_size(int64_t v)
{
    return v == 0 ? 0 : 1 + wire_varint_size((uint64_t)v);
}

static size_t bytes_size(struct slice s)
{
    return s.len == 0 ? 0 : 1 + wire_varint_size(s.len) + s.len;
}

size_t kv_encoded_size(const struct kv_view *kv)
{
    return bytes_size(kv->key) + int_size(kv->create_revision) + int_size(kv->mod_revision) +
           int_size(kv->version) + bytes_size(kv->value) + int_size(kv->lease);
}

static uint8_t *put_bytes(uint8_t *p, enum kv_field field, struct slice s)
{
    if (s.len == 0) {
        return p;
    }
    p = wire_put_varint(wire_put_tag(p, (uint32_t)field, WIRE_LEN), s.len);
    memcpy(p, s.data, s.len);
    return p + s.len;
}

uint8_t *kv_encode(uint8_t *p, const struct kv_view *kv)
{
    p = put_bytes(p, KV_KEY, kv->key);
    p = wire_put_uint(p, KV_CREATE, (uint64_t)kv->create_revision);
    p = wire_put_uint(p, KV_MOD, (uint64_t)kv->mod_revision);
    p = wire_put_uint(p, KV_VERSION, (uint64_t)kv->version);
    p = put_bytes(p, KV_VALUE, kv->value);
    return wire_put_uint(p, KV_LEASE, (uint64_t)kv->lease);
}

uint8_t *kv_encode_without_value(uint8_t *p, const struct kv_view *kv)
{
    struct kv_view before = *kv;
    before.value.len = 0;
    before.lease = 0;
    p = wire_put_varint(wire_put_tag(kv_encode(p, &before), KV_VALUE, WIRE_LEN), kv->value.len);
    (void)wire_put_uint(p + kv->value.len, KV_LEASE, (uint64_t)kv->lease);
    return p;
}

struct buf *kv_encode_buf(const struct kv_view *kv)
{
    size_t len = kv_encoded_size(kv);
    struct buf *b = buf_create(len);
    uint8_t *end = kv_encode(b->data, kv);
    ASSERT((size_t)(end - b->data) == len);
    return b;
}

/* Take one field over into `kv`. Fields of numbers we do not know are skipped, as protobuf asks; a
 * known one of another type is damage. */
static enum err take_field(const struct wire_field *f, struct kv_view *kv)
{
    int64_t *number = NULL;
    struct slice *bytes = NULL;
    switch (f->number) {
    case KV_KEY:
        bytes = &kv->key;
        break;
    case KV_CREATE:
        number = &kv->create_revision;
        break;
    case KV_MOD:
        number = &kv->mod_revision;
        break;
    case KV_VERSION:
        number = &kv->version;
        break;
    case KV_VALUE:
        bytes = &kv->value;
        break;
    case KV_LEASE:
        number = &kv->lease;
        break;
    default: /* a number from outside, not our enum */
        return OK;
    }
    if (f->type != (bytes != NULL ? WIRE_LEN : WIRE_VARINT)) {
        return ERR_CORRUPT;
    }
    if (bytes != NULL) {
        *bytes = f->bytes;
    } else {
        *number = (int64_t)f->value;
    }
    return OK;
}

static enum err decode_any(struct slice encoded, struct kv_view *out)
{
    struct kv_view kv = {0};
    struct wire_field f;
    enum err e;
    while ((e = wire_next(&encoded, &f)) == OK) {
        if (take_field(&f, &kv) != OK) {
            return ERR_CORRUPT;
        }
    }
    /* No key is ever empty, and zeroed bytes must not pass for a KeyValue. */
    if (e != ERR_END || kv.key.len == 0) {
        return ERR_CORRUPT;
    }
    *out = kv;
    return OK;
}

/* The number after this tag, if the tag comes next. Otherwise 0, and nothing is taken. */
static inline uint64_t take_tagged(struct slice *rest, enum kv_field field, enum wire_type type)
{
    uint64_t number = 0;
    if (rest->len > 0 && rest->data[0] == ((unsigned)field << 3 | type)) {
        struct slice after = slice_of(rest->data + 1, rest->len - 1);
        if (wire_take_varint(&after, &number) == OK && (type != WIRE_LEN || number <= after.len)) {
            *rest = after;
            return number;
        }
    }
    return 0;
}

static inline struct slice take_tagged_bytes(struct slice *rest, enum kv_field field)
{
    size_t len = take_tagged(rest, field, WIRE_LEN);
    if (len == 0) {
        return slice_of(NULL, 0);
    }
    *rest = slice_of(rest->data + len, rest->len - len);
    return slice_of(rest->data - len, len);
}

/* Every known writer puts the fields in the order of their numbers. */
static bool decode_in_order(struct slice rest, struct kv_view *kv)
{
    kv->key = take_tagged_bytes(&rest, KV_KEY);
    kv->create_revision = (int64_t)take_tagged(&rest, KV_CREATE, WIRE_VARINT);
    kv->mod_revision = (int64_t)take_tagged(&rest, KV_MOD, WIRE_VARINT);
    kv->version = (int64_t)take_tagged(&rest, KV_VERSION, WIRE_VARINT);
    kv->value = take_tagged_bytes(&rest, KV_VALUE);
    kv->lease = (int64_t)take_tagged(&rest, KV_LEASE, WIRE_VARINT);
    return rest.len == 0;
}

enum err kv_decode(struct slice encoded, struct kv_view *out)
{
    struct kv_view kv;
    if (decode_in_order(encoded, &kv) && kv.key.len > 0) {
        *out = kv;
        return OK;
    }
    return decode_any(encoded, out);
}

enum err record_view(struct slice kv, bool tombstone, struct kv_view *out)
{
    if (kv.len > 0 || tombstone) {
        return kv_decode(kv, out);
    }
    *out = (struct kv_view){.key = kv};
    return OK;
}

uint64_t record_sum(struct slice record_key, struct slice kv)
{
    uint8_t head[RECORD_KEY_BYTES_MAX + 8];
    ASSERT(record_key.len <= RECORD_KEY_BYTES_MAX);
    memcpy(head, record_key.data, record_key.len);
    uint8_t *end = put_be64(head + record_key.len, hash64(kv.data, kv.len));
    return hash64(head, (size_t)(end - head));
}

void record_sum_encode(uint8_t out[RECORD_SUM_BYTES], struct slice record_key, struct slice kv)
{
    (void)put_be64(out, record_sum(record_key, kv));
}

enum err record_check(struct slice record_key, struct slice stored, struct slice *kv)
{
    if (stored.len < RECORD_SUM_BYTES || record_key.len > RECORD_KEY_BYTES_MAX) {
        return ERR_CORRUPT;
    }
    struct slice body = slice_of(stored.data, stored.len - RECORD_SUM_BYTES);
    if (record_sum(record_key, body) != take_be64(stored.data + body.len)) {
        return ERR_CORRUPT;
    }
    *kv = body;
    return OK;
}
