/* slab.c - free lists by size class. Each block carries its class in front, since free is told no
 * size. In the strict build every block counts as large, so it comes from malloc and goes back. */
#include "base/slab.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/prefetch.h"
#include "base/strict.h"

#define CLASS_LARGE SLAB_CLASSES

struct slab_block {
    _Alignas(16) size_t class;
    size_t bytes; /* usable */
    union {
        struct slab_block *next;
        _Alignas(16) unsigned char data[SLAB_STEP];
    } u;
};

#define HEAD_BYTES offsetof(struct slab_block, u)

static struct slab_block *block_of(void *p)
{
    return (struct slab_block *)(void *)((unsigned char *)p - HEAD_BYTES);
}

/* Give the whole pages of a new block back to the system, until they are written. */
static void release_pages(void *data, size_t bytes)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    size_t skip = (page - (uintptr_t)data % page) % page;
    if (bytes >= skip + page) {
        (void)madvise((char *)data + skip, (bytes - skip) / page * page, MADV_DONTNEED);
    }
}

void *slab_malloc(size_t size, void *slab)
{
    struct slab *s = slab;
    size_t class = size == 0 ? 0 : (size - 1) / SLAB_STEP;
    class = !STRICT_BUILD && class < SLAB_CLASSES ? class : CLASS_LARGE;
    if (class < CLASS_LARGE && s->free[class] != NULL) {
        struct slab_block *b = s->free[class];
        s->free[class] = b->u.next;
        prefetch_bytes(b->u.next, HEAD_BYTES);
        s->free_bytes -= b->bytes;
        return &b->u;
    }
    size_t bytes = class < CLASS_LARGE ? (class + 1) * SLAB_STEP : size;
    if (bytes > SIZE_MAX - HEAD_BYTES) {
        return NULL;
    }
    struct slab_block *b = malloc(HEAD_BYTES + bytes);
    if (b == NULL) {
        return NULL; /* nghttp2 reports it and the connection ends */
    }
    b->class = class;
    b->bytes = bytes;
    if (bytes >= SLAB_SPARSE_BYTES_MIN) {
        release_pages(&b->u, bytes);
    }
    return &b->u;
}

void slab_free(void *p, void *slab)
{
    struct slab *s = slab;
    if (p == NULL) {
        return;
    }
    struct slab_block *b = block_of(p);
    if (b->class == CLASS_LARGE || s->free_bytes + b->bytes > SLAB_FREE_BYTES_MAX) {
        free(b);
        return;
    }
    s->free_bytes += b->bytes;
    b->u.next = s->free[b->class];
    s->free[b->class] = b;
}

void *slab_calloc(size_t n, size_t size, void *slab)
{
    if (size != 0 && n > SIZE_MAX / size) {
        return NULL;
    }
    void *p = slab_malloc(n * size, slab);
    if (p != NULL) {
        memset(p, 0, n * size);
    }
    return p;
}

void *slab_realloc(void *p, size_t size, void *slab)
{
    if (p == NULL) {
        return slab_malloc(size, slab);
    }
    size_t had = block_of(p)->bytes;
    if (!STRICT_BUILD && size <= had && size > 0) {
        return p;
    }
    void *q = slab_malloc(size, slab);
    if (q != NULL) {
        memcpy(q, p, had < size ? had : size);
        slab_free(p, slab);
    }
    return q;
}

void slab_deinit(struct slab *s)
{
    for (size_t i = 0; i < SLAB_CLASSES; i++) {
        while (s->free[i] != NULL) {
            struct slab_block *b = s->free[i];
            s->free[i] = b->u.next;
            free(b);
        }
    }
    s->free_bytes = 0;
}
