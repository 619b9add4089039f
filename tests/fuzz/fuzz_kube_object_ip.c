/* Ranges: the printed form is unambiguous, and contains the address that was written. */
#include "base/assert.h"
#include "base/ip.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cidr range;
    if (!cidr_parse(slice_of(data, size), &range)) {
        return 0;
    }
    struct arena *a = xarena_create(0);
    struct cidr again;
    ASSERT(cidr_parse(slice_str(cidr_text(a, &range)), &again));
    ASSERT(!again.ip.leading_zeros);
    ASSERT(!cidr_has_host_bits(&again));
    ASSERT(cidr_contains(&again, &range.ip));
    arena_destroy(&a);
    return 0;
}
