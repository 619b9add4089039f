/* heap.c - a binary heap in an array that starts at index 1. */
#include "base/heap.h"

#include <stdbool.h>
#include <stdlib.h>

#include "base/mem.h"

static bool precedes(const struct heap_node *x, const struct heap_node *y)
{
    return x->rank != y->rank ? x->rank < y->rank : x->tie < y->tie;
}

static void put(struct heap *heap, size_t position, struct heap_node *node)
{
    heap->nodes[position] = node;
    node->position = position;
}

/* Fill the hole at `at` with `node`, moving the hole up or down as the order requires. */
static void sift(struct heap *heap, size_t at, struct heap_node *node)
{
    for (; at > 1 && precedes(node, heap->nodes[at / 2]); at /= 2) {
        put(heap, at, heap->nodes[at / 2]);
    }
    for (size_t child = at * 2; child <= heap->n; child = at * 2) {
        child += child < heap->n && precedes(heap->nodes[child + 1], heap->nodes[child]);
        if (!precedes(heap->nodes[child], node)) {
            break;
        }
        put(heap, at, heap->nodes[child]);
        at = child;
    }
    put(heap, at, node);
}

void heap_deinit(struct heap *heap)
{
    free(heap->nodes);
    *heap = (struct heap){0};
}

void heap_place(struct heap *heap, struct heap_node *node)
{
    if (heap->n + 1 >= heap->capacity) {
        heap->capacity = heap->capacity * 2 + 8;
        heap->nodes = xrealloc(heap->nodes, heap->capacity * sizeof(*heap->nodes));
    }
    sift(heap, node->position != 0 ? node->position : ++heap->n, node);
}

void heap_remove(struct heap *heap, struct heap_node *node)
{
    if (node->position == 0) {
        return;
    }
    struct heap_node *last = heap->nodes[heap->n--];
    if (last != node) {
        sift(heap, node->position, last);
    }
    node->position = 0;
}

struct heap_node *heap_first(const struct heap *heap)
{
    return heap->n > 0 ? heap->nodes[1] : NULL;
}
