/* key_block.c - see key_block.h. */
#include "engine/key_block.h"

#include <string.h>

#include "base/assert.h"
#include "base/wire.h"

static size_t take_number(struct slice *rest)
{
    uint64_t number = 0;
    ASSERT(wire_take_varint(rest, &number) == OK);
    return number;
}

static struct slice take_bytes(struct slice *rest)
{
    size_t len = take_number(rest);
    struct slice bytes = slice_of(rest->data, len);
    *rest = slice_of(rest->data + len, rest->len - len);
    return bytes;
}

static uint8_t *put_bytes(uint8_t *p, struct slice bytes)
{
    p = wire_put_varint(p, bytes.len);
    if (bytes.len > 0) {
        memcpy(p, bytes.data, bytes.len);
    }
    return p + bytes.len;
}

void key_block_add(struct key_block_writer *w, struct slice key)
{
    size_t shared = 0;
    while (shared < w->last.len && shared < key.len && w->last.data[shared] == key.data[shared]) {
        shared++;
    }
    ASSERT(w->n == 0 || slice_cmp(bytes_slice(&w->last), key) < 0);
    struct slice rest = slice_of(key.data + shared, key.len - shared);
    uint8_t *start = bytes_reserve(&w->packed, 2 * (size_t)WIRE_VARINT_MAX + rest.len);
    w->packed.len += (size_t)(put_bytes(wire_put_varint(start, shared), rest) - start);
    w->last.len = shared;
    bytes_add(&w->last, rest.data, rest.len);
    w->key_bytes += key.len;
    w->n++;
}

struct buf *key_block_take(struct key_block_writer *w)
{
    ASSERT(w->n > 0);
    struct buf *block = buf_create(wire_varint_size(w->last.len) + w->last.len + w->packed.len);
    memcpy(put_bytes(block->data, bytes_slice(&w->last)), w->packed.data, w->packed.len);
    bytes_reset(&w->packed);
    bytes_reset(&w->last);
    w->key_bytes = 0;
    w->n = 0;
    return block;
}

void key_block_writer_deinit(struct key_block_writer *w)
{
    bytes_deinit(&w->packed);
    bytes_deinit(&w->last);
}

struct slice key_block_first(const struct buf *block)
{
    struct slice rest = buf_slice(block);
    (void)take_bytes(&rest);
    (void)take_number(&rest);
    return take_bytes(&rest);
}

struct slice key_block_last(const struct buf *block)
{
    struct slice rest = buf_slice(block);
    return take_bytes(&rest);
}

void key_block_open(struct key_block_reader *r, const struct buf *block)
{
    r->rest = buf_slice(block);
    (void)take_bytes(&r->rest);
}

bool key_block_next(struct key_block_reader *r, struct slice *key)
{
    if (r->rest.len == 0) {
        return false;
    }
    r->key.len = take_number(&r->rest);
    struct slice rest = take_bytes(&r->rest);
    bytes_add(&r->key, rest.data, rest.len);
    *key = bytes_slice(&r->key);
    return true;
}

void key_block_reader_deinit(struct key_block_reader *r)
{
    bytes_deinit(&r->key);
}
