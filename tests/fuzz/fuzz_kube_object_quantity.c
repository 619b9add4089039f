/* Quantities: the canonical text has the same amount, and arithmetic keeps the order. */
#include "api/kube/object/quantity.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct quantity q;
    if (quantity_parse(slice_of(data, size), &q) != NULL) {
        return 0;
    }
    struct arena *a = xarena_create(0);
    struct quantity again;
    const char *text = "";
    ASSERT(quantity_canonical(a, slice_of(data, size), &text) == NULL);
    ASSERT(quantity_parse(slice_str(text), &again) == NULL);
    ASSERT(quantity_cmp(q, again) == 0);
    ASSERT(quantity_cmp(quantity_add(q, q), q) == quantity_sign(q));
    ASSERT(quantity_cmp(quantity_add(q, quantity_of_milli(1, QUANTITY_DECIMAL)), q) >= 0 ||
           q.digits < 0);
    ASSERT((quantity_milli(q) > 0) == (quantity_sign(q) > 0));
    arena_destroy(&a);
    return 0;
}
