/* uuid.h - the text of a random UUID.
 *
 * What        Version 4 of RFC 9562, from bits that the caller has drawn.
 * Callers     api/kube.
 * Thread      the arena's owner.
 */
#ifndef BASE_UUID_H
#define BASE_UUID_H

#include "base/text.h"

const char *uuid_of_bits(struct arena *a, uint64_t first, uint64_t second);

#endif
