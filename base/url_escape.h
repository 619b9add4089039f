/* url_escape.h - query strings and percent-encoding, by the rules of Go's net/url.
 *
 * What        Decodes paths and queries into an arena, and encodes them.
 * Callers     handlers, HTTP clients, CEL.
 * Thread      any.
 * Invariants  Decoded text ends with a NUL that is not counted. "%00" puts a NUL inside it.
 *             A full arena counts as malformed input.
 */
#ifndef BASE_URL_ESCAPE_H
#define BASE_URL_ESCAPE_H

#include "base/arena.h"
#include "base/slice.h"

enum url_part {
    URL_PATH, /* '/' and '+' stand for themselves */
    URL_QUERY /* one key or value; '+' stands for a space */
};

struct url_param {
    struct slice key;
    struct slice value; /* empty without '=' */
};

/* Returns false when a '%' lacks its two hexadecimal digits. */
bool url_unescape(struct arena *a, struct slice text, enum url_part part, struct slice *out);
/* Append the encoded form of `text`. */
void url_escape(struct bytes *out, struct slice text, enum url_part part);

/* Take the next parameter off *query; false at the end. As in Go, a parameter is skipped when it
 * is empty, has a malformed escape or holds a ';'. */
bool url_query_next(struct arena *a, const char **query, struct url_param *out);
/* Append "key=value" to a query, behind a '&' unless the query is empty. */
void url_query_add(struct bytes *query, const char *key, const char *value);

#endif
