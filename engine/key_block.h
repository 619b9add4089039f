/* key_block.h - ascending keys, packed into one buffer.
 *
 * What        A large deletion keeps its keys in such blocks, in the tail and for the watchers. Each
 *             key is stored without the bytes that it shares with the one before it.
 * Callers     engine.   Thread  any; a finished block never changes.
 * Format      In memory only: the length and bytes of the last key, and then for each key the
 *             number of shared bytes, and the length and bytes of the rest. Numbers are varints.
 */
#ifndef ENGINE_KEY_BLOCK_H
#define ENGINE_KEY_BLOCK_H

#include "base/buf.h"
#include "base/rare.h"

#define KEY_BLOCK_KEYS_MAX THRESHOLD(256u, 4u)
#define KEY_BLOCK_BYTES THRESHOLD(64u << 10, 256u) /* of whole keys; the last may exceed it */

/* Zero: empty. */
struct key_block_writer {
    uint32_t n;
    /* Private. */
    size_t key_bytes;
    struct bytes packed, last;
};

/* `key` is above the last one. */
void key_block_add(struct key_block_writer *w, struct slice key);
static inline bool key_block_is_full(const struct key_block_writer *w)
{
    return w->n == KEY_BLOCK_KEYS_MAX || w->key_bytes >= KEY_BLOCK_BYTES;
}
static inline struct slice key_block_latest(const struct key_block_writer *w)
{
    return bytes_slice(&w->last);
}
/* The block of at least one key. The writer is empty afterwards. */
struct buf *key_block_take(struct key_block_writer *w);
void key_block_writer_deinit(struct key_block_writer *w);

struct slice key_block_first(const struct buf *block);
struct slice key_block_last(const struct buf *block);

/* Zero: it has no more keys. */
struct key_block_reader {
    struct slice rest;
    struct bytes key;
};

/* Borrows `block` until the last key is read. A reader may be used for one block after another. */
void key_block_open(struct key_block_reader *r, const struct buf *block);
/* *key is valid until the next call. */
bool key_block_next(struct key_block_reader *r, struct slice *key);
void key_block_reader_deinit(struct key_block_reader *r);

#endif
