/* route.c - a linear search: route tables have a few dozen rows. */
#include "api/http/route.h"

#include <string.h>

static bool matches(const char *pattern, const char *path)
{
    while (*pattern != '\0' && *pattern != '*' && *pattern == *path) {
        pattern++;
        path++;
    }
    return *pattern == '*' || *pattern == *path;
}

const void *http_route_find(const void *rows, size_t n_rows, size_t row_bytes, const char *path)
{
    for (size_t i = 0; i < n_rows; i++) {
        const struct http_route *route = (const void *)((const char *)rows + i * row_bytes);
        if (matches(route->path, path)) {
            return route;
        }
    }
    return NULL;
}

bool http_route_allows(const struct http_route *route, const char *method)
{
    if (route->methods == NULL) {
        return true;
    }
    for (const char *at = route->methods; *at != '\0'; at += strspn(at, ", ")) {
        size_t len = strcspn(at, ",");
        if (strncmp(at, method, len) == 0 && method[len] == '\0') {
            return true;
        }
        at += len;
    }
    return false;
}
