/* string_list.c - see string_list.h. */
#include "base/string_list.h"

#include <stdlib.h>
#include <string.h>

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
