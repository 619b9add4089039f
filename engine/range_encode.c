/* range_encode.c - turn records into the `kvs` fields of a range's reply. */
#include <stdlib.h>

#include "base/rare.h"
#include "engine/range_internal.h"

static struct slice without_value(struct slice kv, uint8_t **scratch, size_t *cap)
{
    struct kv_view view;
    enum err err = kv_decode(kv, &view);
    ASSERT(err == OK); /* its checksum was right */
    view.value = (struct slice){0};
    size_t n = kv_encoded_size(&view);
    if (n > *cap) {
        *scratch = xrealloc(*scratch, n);
        *cap = n;
    }
    kv_encode(*scratch, &view);
    return slice_of(*scratch, n);
}

static size_t encoded_bytes(const struct range_read *rr, const struct slice *kvs, size_t n)
{
    size_t total = 0;
    for (size_t i = 0; i < n; i++) {
        size_t len = kvs[i].len;
        if (rr->r->keys_only) {
            struct kv_view view;
            enum err err = kv_decode(kvs[i], &view);
            ASSERT(err == OK);
            view.value = (struct slice){0};
            len = kv_encoded_size(&view);
        }
        total += range_field_bytes(len);
    }
    return total;
}

static inline uint8_t *put_field(uint8_t *p, uint8_t field, struct slice kv)
{
    p = wire_put_varint(wire_put_tag(p, field, WIRE_LEN), kv.len);
    memcpy(p, kv.data, kv.len);
    return p + kv.len;
}

void range_encode(struct range_read *rr, const struct slice *kvs, size_t n)
{
    size_t total = encoded_bytes(rr, kvs, n);
    if (total > rr->chunk_cap) {
        if (rr->chunk != rr->room) {
            free(rr->chunk);
        }
        rr->chunk = xalloc(total);
        rr->chunk_cap = total;
    }
    uint8_t *p = rr->chunk;
    uint8_t *scratch = NULL;
    size_t scratch_cap = 0;
    for (size_t i = 0; i < n; i++) {
        struct slice kv = rr->r->keys_only ? without_value(kvs[i], &scratch, &scratch_cap) : kvs[i];
        p = put_field(p, rr->field, kv);
    }
    free(scratch);
    rr->chunk_len = (size_t)(p - rr->chunk);
    rr->chunk_at = 0;
    ASSERT(rr->chunk_len == total);
    rr->left -= (int64_t)n;
}

void range_encode_into(struct range_read *rr, struct range_room *room, const struct slice *kvs,
                       size_t n)
{
    size_t i = 0;
    for (; !rr->r->keys_only && i < n && range_field_bytes(kvs[i].len) <= room->len; i++) {
        room->len -= range_field_bytes(kvs[i].len);
        room->at = put_field(room->at, rr->field, kvs[i]);
    }
    RARE_IF(i > 0 && i < n, "records spill from the caller's buffer into a chunk");
    rr->left -= (int64_t)i;
    range_encode(rr, kvs + i, n - i);
}
