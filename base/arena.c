/* arena.c - bump allocation.
 *
 * The first chunk lies behind the header in one allocation. When the current chunk is used up the
 * next one is twice as large, until ARENA_CHUNK_MAX. An allocation too large to share a chunk gets
 * one of its own, and the current chunk goes on being filled.
 *
 * In the strict build, all bytes that are not handed out are poisoned, and a gap lies before each
 * block. There is no first chunk, so a reset frees all memory. Gaps do not count as used.
 */
#include "base/arena.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena_adopt.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/poison.h"
#include "base/strict.h"

#define ARENA_ALIGN 16u
#define ARENA_GAP_BYTES (STRICT_BUILD ? 32u : 0u)
#define ARENA_CHUNK_MIN ((size_t)(STRICT_BUILD ? 1024 : 256))
#define ARENA_CHUNK_MAX ((size_t)256 * 1024) /* of shared chunks; what is larger stands alone */

struct chunk {
    _Alignas(ARENA_ALIGN) struct chunk *next;
    size_t size;
    _Alignas(ARENA_ALIGN) uint8_t data[];
};

struct arena {
    uint8_t *at;  /* next free byte of the current chunk */
    uint8_t *end; /* of the current chunk */
    size_t used;
    size_t bytes_max;
    size_t next_bytes;   /* size of the next shared chunk */
    struct chunk *extra; /* owned; every chunk but the first */
    size_t first_bytes;
    _Alignas(ARENA_ALIGN) uint8_t first[];
};

static size_t round_up(size_t size)
{
    return (size + (ARENA_ALIGN - 1u)) & ~(size_t)(ARENA_ALIGN - 1u);
}

static size_t clamp(size_t v, size_t low, size_t high)
{
    return v < low ? low : v > high ? high : v;
}

static void start(struct arena *a)
{
    a->at = a->first;
    a->end = a->first + a->first_bytes;
    a->used = 0;
    a->next_bytes = clamp(a->first_bytes * 2, ARENA_CHUNK_MIN, ARENA_CHUNK_MAX);
}

struct arena *arena_create(size_t first_bytes, size_t bytes_max)
{
    ASSERT(first_bytes <= SIZE_MAX / 4);
    size_t first = STRICT_BUILD ? 0 : round_up(first_bytes);
    struct arena *a = xalloc(sizeof(*a) + first);
    a->first_bytes = first;
    a->bytes_max = bytes_max;
    a->extra = NULL;
    start(a);
    return a;
}

static void free_extra(struct arena *a)
{
    while (a->extra != NULL) {
        struct chunk *c = a->extra;
        a->extra = c->next;
        free(c);
    }
}

void arena_destroy(struct arena **ap)
{
    struct arena *a = *ap;
    *ap = NULL;
    if (a == NULL) {
        return;
    }
    free_extra(a);
    free(a);
}

void arena_reset(struct arena *a)
{
    free_extra(a);
    start(a);
}

static struct chunk *add_chunk(struct arena *a, size_t size)
{
    struct chunk *c = malloc(sizeof(*c) + size);
    if (c == NULL) {
        return NULL; /* the size may be a client's choice, so this is no reason to end */
    }
    c->next = a->extra;
    c->size = size;
    a->extra = c;
    POISON(c->data, size);
    return c;
}

/* The current chunk has no room for `size` bytes, which is rounded and within the cap. */
static uint8_t *alloc_slow(struct arena *a, size_t size)
{
    if (size > a->next_bytes / 4) {
        struct chunk *own = add_chunk(a, size);
        return own == NULL ? NULL : own->data;
    }
    struct chunk *c = add_chunk(a, a->next_bytes);
    if (c == NULL) {
        return NULL;
    }
    a->next_bytes = clamp(a->next_bytes * 2, ARENA_CHUNK_MIN, ARENA_CHUNK_MAX);
    a->at = c->data + size;
    a->end = c->data + c->size;
    return c->data;
}

__attribute__((noinline)) static void *alloc_checked(struct arena *a, size_t size)
{
    if (size > a->bytes_max - a->used) {
        return NULL;
    }
    size_t rounded = size == 0 ? ARENA_ALIGN : round_up(size);
    if (rounded < size || (STRICT_BUILD && rounded > SIZE_MAX / 2) ||
        rounded > a->bytes_max - a->used) {
        return NULL;
    }
    size_t taken = ARENA_GAP_BYTES + rounded;
    uint8_t *p = a->at;
    if (taken <= (size_t)(a->end - p)) {
        a->at = p + taken;
    } else {
        p = alloc_slow(a, taken);
        if (p == NULL) {
            return NULL;
        }
    }
    a->used += rounded;
    p += ARENA_GAP_BYTES;
    UNPOISON(p, size);
    return p;
}

void *arena_alloc(struct arena *a, size_t size)
{
    size_t rounded = round_up(size); /* 0 if it overflows, and then `rounded - 1` is too large */
    uint8_t *p = a->at;
    if (STRICT_BUILD || rounded - 1 >= (size_t)(a->end - p) || rounded > a->bytes_max - a->used) {
        return alloc_checked(a, size);
    }
    a->at = p + rounded;
    a->used += rounded;
    return p;
}

void *arena_calloc(struct arena *a, size_t n, size_t size)
{
    size_t total;
    if (__builtin_mul_overflow(n, size, &total)) {
        return NULL;
    }
    void *p = arena_alloc(a, total);
    return p == NULL ? NULL : memset(p, 0, total);
}

void *arena_dup(struct arena *a, const void *data, size_t len)
{
    void *p = arena_alloc(a, len);
    if (p != NULL && len > 0) {
        memcpy(p, data, len);
    }
    return p;
}

bool arena_adopt(struct arena *a, struct arena *other)
{
    ASSERT(other->first_bytes == 0);
    if (other->used > a->bytes_max - a->used) {
        return false;
    }
    a->used += other->used;
    while (other->extra != NULL) {
        struct chunk *c = other->extra;
        other->extra = c->next;
        c->next = a->extra;
        a->extra = c;
    }
    start(other);
    return true;
}

size_t arena_used(const struct arena *a)
{
    return a->used;
}
