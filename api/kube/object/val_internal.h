/* val_internal.h - for code that copies trees into blocks of its own.
 *
 * What        The room that a key or string takes.
 * Callers     val.c, val_pool.c.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_VAL_INTERNAL_H
#define API_KUBE_OBJECT_VAL_INTERNAL_H

#include "api/kube/object/val.h"

/* Returns the bytes that a key or string occupies, with the final NUL. A text that holds a NUL is
 * stored in two forms (val.h), and both count. */
static inline size_t val_text_bytes(const char *text, uint32_t len)
{
    return (size_t)((const char *)val_text(text, len).data - text) + len + 1;
}

#endif
