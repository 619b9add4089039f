/* quote.h - bytes in double quotes, as Go writes them.
 *
 * What        strconv.Quote (the verb %q) and the strings of encoding/json. Both append.
 * Callers     everything that repeats a message or an output of a Go program.
 * Thread      any.
 */
#ifndef BASE_QUOTE_H
#define BASE_QUOTE_H

#include "base/slice.h"

void quote_go(struct bytes *out, struct slice s);
/* As quote_go without the outer quotes: printable UTF-8 on one line, whatever `s` holds. */
void quote_text(struct bytes *out, struct slice s);
/* Bytes that are not UTF-8 become U+FFFD. */
void quote_json(struct bytes *out, struct slice s);

#endif
