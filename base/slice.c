/* slice.c - the growable array of bytes: its room doubles, so that adding costs O(1) on average.
 *
 * In the strict build, the room is poisoned behind the furthest byte that was reserved since the
 * last reset. Small arrays also move whenever a release might move them. `cap` is as in a release.
 */
#include "base/slice.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/format.h"
#include "base/mem.h"
#include "base/poison.h"
#include "base/short_text.h"

#define BYTES_CAP_FIRST 64u
#define CACHED_BYTES_MAX 1024u /* glibc's malloc takes up to this from a cache, which realloc ignores */
#define RESET_MOVES_BYTES_MAX 65536u /* in the strict build, a reset only poisons a larger array */

/* For the strict build. False: the array has to grow or to move, and nothing in it is poisoned. */
static bool reserve_in_place(struct bytes *b, size_t need)
{
    if (need <= b->cap && (need == 0 || !IS_POISONED(b->data + need - 1))) {
        return true;
    }
    if (need <= b->cap && b->cap > CACHED_BYTES_MAX) {
        UNPOISON(b->data + b->len, need - b->len);
        return true;
    }
    UNPOISON(b->data, b->cap);
    return false;
}

void bytes_grow(struct bytes *b, size_t n)
{
    ASSERT(n <= SIZE_MAX / 2 - b->len);
    size_t need = b->len + n;
    if (STRICT_BUILD && b->data != NULL && reserve_in_place(b, need)) {
        return;
    }
    size_t cap = b->cap < BYTES_CAP_FIRST ? BYTES_CAP_FIRST : b->cap;
    while (cap < need) {
        cap *= 2;
    }
    if (b->data == NULL) {
        b->data = xalloc(cap);
    } else if (cap > CACHED_BYTES_MAX) {
        b->data = xrealloc(b->data, cap);
    } else {
        uint8_t *old = b->data;
        b->data = memcpy(xalloc(cap), old, b->cap);
        free(old);
    }
    b->cap = cap;
    POISON(b->data + need, cap - need);
}

__attribute__((noinline)) static void grow_and_add(struct bytes *b, const void *data, size_t n)
{
    memcpy(bytes_reserve(b, n), data, n);
    b->len += n;
}

void bytes_add(struct bytes *b, const void *data, size_t n)
{
    if (b->cap - b->len < n || (STRICT_BUILD && n > 0)) {
        grow_and_add(b, data, n);
    } else if (n > 0) {
        uint8_t *to = b->data + b->len;
        b->len += n;
        short_text_copy(to, slice_of(data, n));
    }
}

void bytes_add_str(struct bytes *b, const char *s)
{
    bytes_add(b, s, strlen(s));
}

void bytes_printf(struct bytes *b, const char *fmt, ...)
{
    va_list args;
    va_list again;
    va_start(args, fmt);
    va_copy(again, args);
    uint8_t *at = bytes_reserve(b, 1);
    size_t room = STRICT_BUILD ? 1 : b->cap - b->len;
    int len = format_text((char *)at, room, fmt, args);
    ASSERT(len >= 0);
    if ((size_t)len >= room) {
        at = bytes_reserve(b, (size_t)len + 1);
        len = format_text((char *)at, (size_t)len + 1, fmt, again);
        ASSERT(len >= 0);
    }
    va_end(again);
    va_end(args);
    b->len += (size_t)len;
}

/* For the strict build: make each pointer into the array invalid. */
static void poison_all(struct bytes *b)
{
    size_t reserved = b->cap;
    if (b->cap <= RESET_MOVES_BYTES_MAX) {
        free(b->data);
        b->data = xalloc(b->cap);
    } else {
        while (reserved > BYTES_CAP_FIRST && IS_POISONED(b->data + reserved / 2)) {
            reserved /= 2; /* the cost should follow the content, and not `cap` */
        }
    }
    POISON(b->data, reserved);
}

void bytes_reset(struct bytes *b)
{
    if (STRICT_BUILD && b->cap > 0 && !IS_POISONED(b->data)) {
        poison_all(b);
    }
    b->len = 0;
}

void bytes_deinit(struct bytes *b)
{
    free(b->data);
    *b = (struct bytes){0};
}
