/* string_list.c - see string_list.h. */
#include "base/string_list.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"

size_t string_list_count(const char *const *list)
{
    size_t n = 0;
    while (list != NULL && list[n] != NULL) {
        n++;
    }
    return n;
}

static const char **extended(struct arena *a, const char *const *list, const char *const *more,
                             bool repeats)
{
    size_t n = string_list_count(list);
    const char **longer = xarena_calloc(a, n + string_list_count(more) + 1, sizeof(*longer));
    for (size_t i = 0; i < n; i++) {
        longer[i] = list[i];
    }
    STRINGS_EACH (string, more) {
        if (repeats || !str_in(*string, longer)) {
            longer[n++] = *string;
        }
    }
    return longer;
}

const char *const *string_list_with(struct arena *a, const char *const *list, const char *last)
{
    return extended(a, list, STRINGS(last), true);
}

const char **string_list_concat(struct arena *a, const char *const *list, const char *const *more)
{
    return extended(a, list, more, true);
}

const char **string_list_union(struct arena *a, const char *const *list, const char *const *more)
{
    return extended(a, list, more, false);
}

int string_list_order(const void *x, const void *y)
{
    return strcmp(*(const char *const *)x, *(const char *const *)y);
}

void string_list_free(char **list)
{
    for (size_t i = 0; list != NULL && list[i] != NULL; i++) {
        free(list[i]);
    }
    free(list);
}
