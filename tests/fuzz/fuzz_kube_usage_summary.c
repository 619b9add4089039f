/* fuzz_kube_usage_summary.c - a reading has usable figures, whatever a kubelet answers.
 *
 * The input is two answers with a NUL between them.
 */
#include <stdlib.h>

#include "api/kube/usage/reading.h"

static void check(const struct usage_sample *s)
{
    ASSERT(s->nano_cores >= 0);
    ASSERT(s->memory_bytes >= 0);
    ASSERT(s->window_us > 0);
    ASSERT(strlen(s->container) < READING_NAME_BYTES);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t len = strnlen((const char *)data, size);
    size_t start = len < size ? len + 1 : 0;
    struct usage_reading *first = reading_parse(slice_of(data, len), NULL);
    struct usage_reading *second = reading_parse(slice_of(data + start, size - start), first);
    if (second != NULL) {
        check(&second->node);
        for (size_t i = 0; i < second->n_containers; i++) {
            check(&second->containers[i]);
        }
    }
    free(first);
    free(second);
    return 0;
}
