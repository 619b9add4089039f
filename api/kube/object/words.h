/* words.h - lists of strings, and how refusals print them.
 *
 * What        Helpers over a VAL_LIST of strings. A NULL list is empty.
 * Callers     everything in api/kube and controllers.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_WORDS_H
#define API_KUBE_OBJECT_WORDS_H

#include "api/kube/object/val.h"

/* A list with copies of `strings`, which end with NULL or are NULL. */
struct val *words_of(struct arena *a, const char *const *strings);
/* The reverse: copies of the words, which end with NULL. */
const char **words_array(struct arena *a, const struct val *list);
/* Append a copy of `word`. */
void words_add(struct arena *a, struct val *list, const char *word);
/* Append a formatted word. */
void words_addf(struct arena *a, struct val *list, const char *fmt, ...) PRINTF_LIKE(3, 4);
/* Sort the list, drop repeated words, and return it. */
struct val *words_sort_unique(struct val *list);
/* The words with `separator` between them. */
const char *words_join(struct arena *a, const struct val *list, const char *separator);
/* The same for the string at `path` in each element. */
const char *words_join_at(struct arena *a, const struct val *list, const char *path,
                          const char *separator);
/* As Go's %q prints a slice: ["a" "b"]. */
const char *words_quoted(struct arena *a, const struct val *list);
/* As upstream joins errors: "a", or "[a, b]" for several different ones. */
const char *words_aggregate(struct arena *a, const struct val *list);

#endif
