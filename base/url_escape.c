/* url_escape.c - percent-encoding (RFC 3986 2.1) and form-encoded queries. */
#include "base/url_escape.h"

#include <ctype.h>

static unsigned hex_value(uint8_t digit)
{
    return (unsigned)(isdigit(digit) ? digit - '0' : tolower(digit) - 'a' + 10);
}

bool url_unescape(struct arena *a, struct slice text, enum url_part part, struct slice *out)
{
    uint8_t *plain = arena_alloc(a, text.len + 1);
    if (plain == NULL) {
        return false;
    }
    size_t n = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c == '%') {
            if (text.len - i < 3 || !isxdigit(text.data[i + 1]) || !isxdigit(text.data[i + 2])) {
                return false;
            }
            c = (uint8_t)(hex_value(text.data[i + 1]) << 4 | hex_value(text.data[i + 2]));
            i += 2;
        } else if (c == '+' && part == URL_QUERY) {
            c = ' ';
        }
        plain[n++] = c;
    }
    plain[n] = '\0';
    *out = slice_of(plain, n);
    return true;
}

void url_escape(struct bytes *out, struct slice text, enum url_part part)
{
    const char *kept = part == URL_PATH ? "-_.~$&+,/:;=@" : "-_.~";
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (isalnum(c) || (c != '\0' && strchr(kept, c) != NULL)) {
            *bytes_reserve(out, 1) = c;
            out->len++;
        } else if (c == ' ' && part == URL_QUERY) {
            bytes_add_str(out, "+");
        } else {
            bytes_printf(out, "%%%02X", c);
        }
    }
}

bool url_query_next(struct arena *a, const char **query, struct url_param *out)
{
    while (**query != '\0') {
        const char *pair = *query;
        size_t len = strcspn(pair, "&");
        *query += pair[len] == '&' ? len + 1 : len;
        size_t key_len = strcspn(pair, "&=");
        size_t value_at = key_len < len ? key_len + 1 : len;
        struct slice value = slice_of(pair + value_at, len - value_at);
        if (len > 0 && memchr(pair, ';', len) == NULL &&
            url_unescape(a, slice_of(pair, key_len), URL_QUERY, &out->key) &&
            url_unescape(a, value, URL_QUERY, &out->value)) {
            return true;
        }
    }
    return false;
}

void url_query_add(struct bytes *query, const char *key, const char *value)
{
    if (query->len > 0) {
        bytes_add_str(query, "&");
    }
    url_escape(query, slice_str(key), URL_QUERY);
    bytes_add_str(query, "=");
    url_escape(query, slice_str(value), URL_QUERY);
}
