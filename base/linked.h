/* linked.h - singly linked lists of structs that have a member `next`.
 *
 * What        A list is a pointer to its first element, or NULL.
 * Callers     everything.
 * Thread      the list's owner.
 */
#ifndef BASE_LINKED_H
#define BASE_LINKED_H

#include "base/text.h"

#define LINKED_EACH(element, first)                                                                \
    for (__typeof__(&*(first)) element = (first); (element) != NULL; (element) = (element)->next)

/* Declare `element`, and append it zeroed. `tail` points to the list's final NULL, and moves on. */
#define LINKED_APPEND(element, arena, tail)                                                        \
    __typeof__(*(tail)) element = *(tail) = xarena_calloc(arena, 1, sizeof(**(tail)));             \
    (tail) = &(element)->next

#endif
