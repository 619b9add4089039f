/* size.h - numbers of bytes for people: "20 kB", "2.1 GB".
 *
 * What        Decimal units, rounded as in etcd's log and tables.
 * Callers     raft/member, tools.
 * Thread      any.
 */
#ifndef BASE_SIZE_H
#define BASE_SIZE_H

#include "base/log.h"

#define TEXT_SIZE_BYTES 32u

/* Write `n` bytes as text. Returns `out`. */
const char *text_size(uint64_t n, char out[TEXT_SIZE_BYTES]);
/* The same text, valid until the end of the enclosing block. */
#define SIZE_TEXT(n) text_size((uint64_t)(n), (char[TEXT_SIZE_BYTES]){0})

/* Two log fields: KEY-bytes with the number and KEY with the text. */
#define F_SIZE(key, n) F_INT(key "-bytes", n), F_STR(key, SIZE_TEXT(n))

#endif
