/* url_reference.c - RFC 3986, sections 2 and 5.2. Dot segments are left to the server. */
#include "base/url_reference.h"

#include <ctype.h>

#define NOT_IN_A_PATH "\"<>\\^`{|}"

static const char *escape(struct arena *a, const char *text, size_t len, const char *also)
{
    struct bytes out = {0};
    for (const uint8_t *at = (const uint8_t *)text; len > 0; at++, len--) {
        bytes_printf(&out, *at <= ' ' || *at > '~' || strchr(also, *at) != NULL ? "%%%02X" : "%c",
                     *at);
    }
    return str_take_bytes(a, &out);
}

const char *url_reference_escape(struct arena *a, const char *text)
{
    return escape(a, text, strcspn(text, "#"), "");
}

bool url_reference_has_scheme(const char *reference)
{
    return reference[strcspn(reference, ":/?#")] == ':';
}

/* Behind "scheme://host" or "//host". */
static const char *skip_host(const char *text)
{
    const char *rest = url_reference_has_scheme(text) ? strchr(text, ':') + 1 : text;
    return str_starts(rest, "//") ? rest + 2 + strcspn(rest + 2, "/?#") : text;
}

static bool has_bad_escape(const char *path)
{
    for (const char *at = path + strcspn(path, "%?"); *at == '%'; at += 1 + strcspn(at + 1, "%?")) {
        if (!isxdigit((uint8_t)at[1]) || !isxdigit((uint8_t)at[2])) {
            return true;
        }
    }
    return false;
}

const char *url_reference_target(struct arena *a, const char *path)
{
    const char *target = NULL;
    if (has_bad_escape(path)) { /* it is no URL, so all of it is the path */
        target = escape(a, path, strlen(path), NOT_IN_A_PATH "%?#");
    } else {
        path = skip_host(path);
        size_t len = strcspn(path, "?#");
        target = str_printf(a, "%s%s", escape(a, path, len, NOT_IN_A_PATH),
                            url_reference_escape(a, path + len));
    }
    return target[0] == '/' ? target : str_printf(a, "/%s", target);
}

const char *url_reference_resolve(struct arena *a, const char *url, const char *location)
{
    const char *path = skip_host(url);
    const char *end = path + strcspn(path, "?");
    const char *slash = "";
    if (url_reference_has_scheme(location)) {
        end = url;
    } else if (location[0] == '/') {
        end = location[1] == '/' ? strchr(url, '/') : path;
    } else if (location[0] != '?') {
        const char *last = memrchr(path, '/', (size_t)(end - path));
        end = last != NULL ? last : path;
        slash = "/";
    }
    return str_printf(a, "%.*s%s%s", (int)(end - url), url, slash,
                      url_reference_escape(a, location));
}
