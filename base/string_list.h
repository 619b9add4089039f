/* string_list.h - arrays of strings.
 *
 * What        Sorting and freeing. base/text.h splits and joins them in an arena.
 * Callers     lists of URLs, names and values.
 * Thread      the list's owner.
 */
#ifndef BASE_STRING_LIST_H
#define BASE_STRING_LIST_H

#include <stddef.h>

/* For qsort: bytewise order of two elements. */
int string_list_order(const void *x, const void *y);
/* Free a list that ends with NULL, and its strings. Accepts NULL. */
void string_list_free(char **list);

#endif
