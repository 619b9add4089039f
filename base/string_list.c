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

const char *const *string_list_with(struct arena *a, const char *const *list, const char *last)
{
    size_t n = string_list_count(list);
    const char **longer = xarena_calloc(a, n + 2, sizeof(*longer));
    for (size_t i = 0; i < n; i++) {
        longer[i] = list[i];
    }
    longer[n] = last;
    return longer;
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
