/* link_queue.c - see link_queue.h. */
#include "raft/peer/link_queue.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/rare.h"
#include "raft/peer/codec.h"
#include "raft/peer/limits.h"

#define RING_CAP_FIRST 16u

bool link_queue_push(struct link_queue *r, struct raft_message *m)
{
    size_t bytes = peer_message_bytes(m);
    if (r->count == r->max || (r->count > 0 && r->bytes + bytes > LINK_STREAM_BYTES_MAX)) {
        return false;
    }
    if (r->count == r->cap) {
        RARE_IF(r->count > 0, "a link's queue grows");
        uint32_t cap = r->cap == 0 ? RING_CAP_FIRST : r->cap * 2;
        struct link_queued *at = xcalloc(cap, sizeof(*at));
        for (uint32_t i = 0; i < r->count; i++) {
            at[i] = r->at[(r->start + i) % r->cap];
        }
        free(r->at);
        r->at = at;
        r->cap = cap;
        r->start = 0;
    }
    r->at[(r->start + r->count) % r->cap] = (struct link_queued){m, bytes};
    r->count++;
    r->bytes += bytes;
    return true;
}

struct raft_message *link_queue_pop(struct link_queue *r)
{
    if (r->count == 0) {
        return NULL;
    }
    struct link_queued w = r->at[r->start];
    r->start = (r->start + 1) % r->cap;
    r->count--;
    r->bytes -= w.bytes;
    return w.message;
}

void link_queue_clear(struct link_queue *r)
{
    struct raft_message *m;
    while ((m = link_queue_pop(r)) != NULL) {
        raft_message_destroy(&m);
    }
    free(r->at);
    *r = (struct link_queue){.max = r->max};
}
