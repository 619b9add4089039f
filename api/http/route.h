/* route.h - find a request's row in a table of routes.
 *
 * What        A table is an array of any struct whose first member is a struct http_route.
 *             The first row that matches wins.
 * Callers     api/etcd, api/kube/serve.
 * Thread      any.
 */
#ifndef API_HTTP_ROUTE_H
#define API_HTTP_ROUTE_H

#include <stdbool.h>
#include <stddef.h>

struct http_route {
    const char *path;    /* the whole path, or a prefix followed by '*' */
    const char *methods; /* as in an Allow field, "GET, HEAD"; NULL: any */
};

/* The row for `path`, or NULL. */
#define HTTP_ROUTE_FIND(table, path)                                                               \
    http_route_find((table), sizeof(table) / sizeof((table)[0]), sizeof((table)[0]), (path))
const void *http_route_find(const void *rows, size_t n_rows, size_t row_bytes, const char *path);
/* Whether the route serves `method`. */
bool http_route_allows(const struct http_route *route, const char *method);

#endif
