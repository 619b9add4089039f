/* hash_avx2.c - see hash_avx2.h.
 *
 * The library has its own dispatcher, but Debian's 0.8.1 leaves the upper halves of the vector
 * registers in use. The next SSE instruction then stalls for longer than hashing a record takes.
 */
#include "base/hash_avx2.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

__attribute__((flatten)) uint64_t hash64_avx2(const void *data, size_t len)
{
    return XXH3_64bits(data, len);
}
