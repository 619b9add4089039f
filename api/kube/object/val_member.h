/* val_member.h - val_get without a call.
 *
 * What        With a literal key, the search compiles to a few comparisons of words. It is for the
 *             few places that every request passes, because each use costs code.
 * Callers     val.c, meta.c; the matching of flow schemas.
 * Thread      the tree's owner.
 */
#ifndef API_KUBE_OBJECT_VAL_MEMBER_H
#define API_KUBE_OBJECT_VAL_MEMBER_H

#include "api/kube/object/val.h"
#include "base/short_text.h"

/* Returns the member `key` of `map`, or NULL. `key` must hold no NUL, and a member whose key has
 * one never matches. */
__attribute__((always_inline)) static inline struct val *val_member(const struct val *map,
                                                                    struct slice key)
{
    struct val *m = val_is(map, VAL_MAP) ? map->first : NULL;
    while (m != NULL && !(m->key_len == key.len && short_text_eq(key, slice_of(m->key, key.len)) &&
                          m->key[key.len] == '\0')) {
        m = m->next;
    }
    return m;
}

#define VAL_MEMBER(map, literal) val_member(map, slice_of("" literal, sizeof(literal) - 1))

/* Returns the string in `v`, or "" if `v` is no string. */
static inline const char *val_string_of(const struct val *v)
{
    return val_is(v, VAL_STRING) ? v->string : "";
}

#endif
