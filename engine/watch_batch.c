/* watch_batch.c - the life of a batch of changes, which all loops share. */
#include <stdlib.h>

#include "base/assert.h"
#include "engine/key_block.h"
#include "engine/watch.h"

struct change change_of_block(struct rev first, uint32_t n, struct buf *block)
{
    return (struct change){
        .rev = first, .deleted = true, .n_packed = n, .key = key_block_first(block), .kv = block};
}

struct event_batch *event_batch_ref(struct event_batch *b)
{
    uint32_t before = atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
    ASSERT(before > 0);
    return b;
}

void event_batch_unref(struct event_batch **b)
{
    struct event_batch *x = *b;
    *b = NULL;
    /* Acquire-release: whoever frees it comes after every other holder's last look. */
    if (x == NULL || atomic_fetch_sub_explicit(&x->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    for (size_t i = 0; i < x->n; i++) {
        buf_unref(&x->changes[i].kv);
    }
    free(x);
}

void event_batches_unref(struct event_batch *const *batches, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct event_batch *b = batches[i];
        event_batch_unref(&b);
    }
}

/* A round has at most half the bytes of a delivery, which leaves room for previous values. */
size_t event_batches_in_round(struct event_batch *const *batches, size_t n)
{
    size_t bytes = 0;
    size_t i = 0;
    for (; n > 1 && i < n && i < WATCH_SLICE_REVISIONS; i++) {
        const struct event_batch *b = batches[i];
        for (size_t k = 0; k < b->n && bytes <= WATCH_SLICE_BYTES / 2; k++) {
            bool is_block = b->changes[k].n_packed > 0; /* its events are far larger than it is */
            bytes += is_block ? WATCH_SLICE_BYTES : b->changes[k].kv->len + WATCH_CHANGE_BYTES;
        }
        if (bytes > WATCH_SLICE_BYTES / 2 || b->revision != batches[0]->revision + (int64_t)i) {
            break;
        }
    }
    RARE_IF(i > 1, "several revisions share a round");
    return i > 0 ? i : 1;
}
