/* poison.h - mark the parts of a block from malloc that nobody may touch.
 *
 * What        AddressSanitizer reports each access to poisoned bytes. Outside the strict build,
 *             these macros do nothing.
 * Callers     base/arena.c, base/slice.c.
 * Thread      the block's owner's.
 * Invariants  The sanitizer records only how many bytes at the start of each aligned group of 8 are
 *             usable. Poisoned bytes must therefore reach to the end of such a group or of the block.
 */
#ifndef BASE_POISON_H
#define BASE_POISON_H

#include <stdbool.h>
#include <stddef.h>

#include "base/strict.h"

#if STRICT_BUILD
#include <sanitizer/asan_interface.h>
#if __has_attribute(access) /* or GCC warns that the function reads uninitialized memory */
void __asan_poison_memory_region(const volatile void *, size_t) __attribute__((access(none, 1)));
#endif
#define POISON(at, size) __asan_poison_memory_region(at, size)
#define UNPOISON(at, size) __asan_unpoison_memory_region(at, size)
#define IS_POISONED(at) (__asan_address_is_poisoned(at) != 0)
#else
#define POISON(at, size) ((void)(at), (void)(size))
#define UNPOISON(at, size) ((void)(at), (void)(size))
#define IS_POISONED(at) ((void)(at), false)
#endif

#endif
