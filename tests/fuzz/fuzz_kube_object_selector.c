/* fuzz_kube_object_selector.c - a printed label selector parses to itself. */
#include "api/kube/object/selector.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(4096);
    const char *text = str_of_slice(a, slice_of(data, size));
    struct selector s;
    if (selector_parse_labels(a, text, &s) == NULL) {
        const char *printed = selector_text(a, &s);
        ASSERT(selector_parse_labels(a, printed, &s) == NULL);
        ASSERT(str_eq(selector_text(a, &s), printed));
    }
    if (selector_parse_fields(a, text, &s) != NULL) {
        ASSERT(!selector_matches(&s, NULL));
    }
    arena_destroy(&a);
    return 0;
}
