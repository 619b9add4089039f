/* key_level.h - keys as paths.
 *
 * What        A level of a key ends with '/'. A slash at the very start ends none, so the levels
 *             of "/registry/pods/a" are "/registry/", "pods/" and "a".
 * Callers     engine/usage.c, api/etcd/top.c.
 * Thread      values.
 */
#ifndef BASE_KEY_LEVEL_H
#define BASE_KEY_LEVEL_H

#include "base/slice.h"

/* The length of `key` up to the end of the level that begins at `at`. 0: no slash ends it. */
static inline size_t key_level_end(struct slice key, size_t at)
{
    at += at == 0;
    const uint8_t *slash = at < key.len ? memchr(key.data + at, '/', key.len - at) : NULL;
    return slash == NULL ? 0 : (size_t)(slash - key.data) + 1;
}

#endif
