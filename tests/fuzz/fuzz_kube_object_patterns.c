/* A pattern or a format's name, a line feed, and a text: a match lies within the text, and asking
 * for its place does not change the answer. */
#include "api/kube/object/formats.h"
#include "api/kube/object/regex.h"
#include "base/assert.h"

#define STEPS 100000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const char *input = str_of_slice(a, slice_of(data, size));
    struct slice pattern = slice_of(input, strcspn(input, "\n"));
    const char *text = input + pattern.len + (pattern.len < size);
    kube_format_fn *format = kube_format_find(str_of_slice(a, pattern));
    const struct kube_regex *regex = NULL;
    if (format != NULL) {
        format(text);
    } else if (kube_regex_compile(a, pattern, &regex) == NULL) {
        struct slice match = slice_of(text, 0);
        enum regex_result placed =
            kube_regex_find(regex, slice_str(text), 0, &(int64_t){STEPS}, &match);
        enum regex_result plain =
            kube_regex_find(regex, slice_str(text), 0, &(int64_t){STEPS}, NULL);
        ASSERT(placed == plain || placed == REGEX_TOO_COSTLY || plain == REGEX_TOO_COSTLY);
        ASSERT(match.len <= strlen((const char *)match.data));
    }
    arena_destroy(&a);
    return 0;
}
