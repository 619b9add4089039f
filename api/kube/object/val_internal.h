/* val_internal.h - for code that copies trees into blocks of its own.
 *
 * What        The room that a key or string takes.
 * Callers     val.c, val_pool.c.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_VAL_INTERNAL_H
#define API_KUBE_OBJECT_VAL_INTERNAL_H

#include "api/kube/object/val.h"

/* All forms of the text, with the final NUL. */
static inline size_t val_text_bytes(const char *text, uint32_t len)
{
    return (size_t)((const char *)val_text(text, len).data - text) + len + 1;
}

#endif
