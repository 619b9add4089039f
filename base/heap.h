/* heap.h - a priority queue whose items can be moved and removed.
 *
 * What        A binary min-heap of nodes that are embedded in their items.
 * Callers     the work queue and the scheduler's queues.
 * Thread      its owner's.
 */
#ifndef BASE_HEAP_H
#define BASE_HEAP_H

#include <stddef.h>
#include <stdint.h>

/* Zero-initialise both structs. */
struct heap_node {
    int64_t rank;    /* the lowest comes first */
    int64_t tie;     /* decides between equal ranks */
    size_t position; /* 0: not in a heap */
};

struct heap {
    struct heap_node **nodes; /* [1..n] */
    size_t n, capacity;
};

void heap_deinit(struct heap *heap);
/* Insert the node, or move it after its rank has changed. */
void heap_place(struct heap *heap, struct heap_node *node);
/* A node that is in no heap is left alone. */
void heap_remove(struct heap *heap, struct heap_node *node);
struct heap_node *heap_first(const struct heap *heap); /* NULL when empty */

#endif
