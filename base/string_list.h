/* string_list.h - arrays of strings.
 *
 * What        Counting, extending, sorting and freeing. base/text.h splits and joins them in an arena.
 * Callers     lists of URLs, names and values.
 * Thread      the list's owner.
 */
#ifndef BASE_STRING_LIST_H
#define BASE_STRING_LIST_H

#include <stddef.h>

struct arena;

/* These take a list that ends with NULL, or NULL for an empty one. */
size_t string_list_count(const char *const *list);
/* A new list with `last` behind the others. It shares the strings. */
const char *const *string_list_with(struct arena *a, const char *const *list, const char *last);
/* The same with all of `more`. */
const char **string_list_concat(struct arena *a, const char *const *list, const char *const *more);
/* The same, but it adds no string that the list has already. */
const char **string_list_union(struct arena *a, const char *const *list, const char *const *more);

/* For qsort: bytewise order of two elements. */
int string_list_order(const void *x, const void *y);
/* Free a list that ends with NULL, and its strings. Accepts NULL. */
void string_list_free(char **list);

#endif
