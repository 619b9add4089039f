/* hash_avx2.h - XXH3-64 of long input, compiled for AVX2.
 *
 * What        The same function as hash64. CMakeLists.txt sets the flags for this file alone.
 * Callers     base/hash.c, on an x86-64 processor that has AVX2.   Thread  any.
 */
#ifndef BASE_HASH_AVX2_H
#define BASE_HASH_AVX2_H

#include <stddef.h>
#include <stdint.h>

uint64_t hash64_avx2(const void *data, size_t len);

#endif
