/* query.h - query strings and percent-encoding, by the rules of Go's net/url.
 *
 * What        Decodes paths and queries into an arena, and encodes them.
 * Callers     handlers and HTTP clients.
 * Thread      any.
 * Invariants  Decoded text ends with a NUL that is not counted. "%00" puts a NUL inside it.
 *             A full arena counts as malformed input.
 */
#ifndef API_HTTP_QUERY_H
#define API_HTTP_QUERY_H

#include "base/arena.h"
#include "base/slice.h"

enum http_url_part {
    HTTP_URL_PATH, /* '/' and '+' stand for themselves */
    HTTP_URL_QUERY /* one key or value; '+' stands for a space */
};

struct http_param {
    struct slice key;
    struct slice value; /* empty without '=' */
};

/* Returns false when a '%' lacks its two hexadecimal digits. */
bool http_unescape(struct arena *a, struct slice text, enum http_url_part part, struct slice *out);
/* Append the encoded form of `text`. */
void http_escape(struct bytes *out, struct slice text, enum http_url_part part);

/* Take the next parameter off *query; false at the end. As in Go, a parameter is skipped when it
 * is empty, has a malformed escape or holds a ';'. */
bool http_query_next(struct arena *a, const char **query, struct http_param *out);
/* Append "key=value" to a query, behind a '&' unless the query is empty. */
void http_query_add(struct bytes *query, const char *key, const char *value);

#endif
