/* text.c - memory and strings in an arena. */
#include "base/text.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/format.h"
#include "base/quote.h"
#include "base/scratch.h"
#include "base/short_text.h"

struct arena *xarena_create(size_t first_bytes)
{
    return arena_create(first_bytes, SIZE_MAX / 4);
}

void *xarena_alloc(struct arena *a, size_t size)
{
    void *memory = arena_alloc(a, size);
    ASSERT(memory != NULL);
    return memory;
}

void *xarena_calloc(struct arena *a, size_t n, size_t size)
{
    void *memory = arena_calloc(a, n, size);
    ASSERT(memory != NULL);
    return memory;
}

bool str_ends(const char *s, const char *suffix)
{
    size_t len = strlen(s);
    size_t suffix_len = strlen(suffix);
    return len >= suffix_len && str_eq(s + len - suffix_len, suffix);
}

bool str_in(const char *s, const char *const *list)
{
    for (; list != NULL && *list != NULL; list++) {
        if (s[0] == (*list)[0] && str_eq(s, *list)) {
            return true;
        }
    }
    return false;
}

bool str_to_int(const char *s, int64_t *out)
{
    char *end = NULL;
    errno = 0;
    long long number = strtoll(s, &end, 10);
    if (errno != 0 || end == s || *end != '\0' || isspace((unsigned char)s[0])) {
        return false;
    }
    *out = number;
    return true;
}

char *str_of_slice(struct arena *a, struct slice s)
{
    char *copy = xarena_alloc(a, s.len + 1);
    copy[s.len] = '\0';
    short_text_copy(copy, s);
    return copy;
}

char *str_copy(struct arena *a, const char *s)
{
    return str_of_slice(a, slice_str(s));
}

char *str_take_bytes(struct arena *a, struct bytes *b)
{
    char *copy = str_of_slice(a, bytes_slice(b));
    bytes_deinit(b);
    return copy;
}

char *str_vprintf(struct arena *a, const char *fmt, va_list args)
{
    ASSERT(fmt != NULL);
    char small[256] SCRATCH;
    va_list first_try;
    va_copy(first_try, args);
    int len = format_text(small, sizeof(small), fmt, first_try);
    va_end(first_try);
    ASSERT(len >= 0);
    if ((size_t)len < sizeof(small)) {
        return str_of_slice(a, slice_of(small, (size_t)len));
    }
    char *text = xarena_alloc(a, (size_t)len + 1);
    (void)format_text(text, (size_t)len + 1, fmt, args);
    return text;
}

char *str_printf(struct arena *a, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    char *text = str_vprintf(a, fmt, args);
    va_end(args);
    return text;
}

char *str_lower(struct arena *a, const char *s)
{
    char *copy = str_copy(a, s);
    for (char *c = copy; *c != '\0'; c++) {
        if (*c >= 'A' && *c <= 'Z') {
            *c = (char)(*c - 'A' + 'a');
        }
    }
    return copy;
}

char *str_trim(struct arena *a, const char *s)
{
    while (isspace((unsigned char)*s)) {
        s++;
    }
    size_t len = strlen(s);
    while (len > 0 && isspace((unsigned char)s[len - 1])) {
        len--;
    }
    return str_of_slice(a, slice_of(s, len));
}

char *str_quote_slice(struct arena *a, struct slice s)
{
    struct bytes out = {0};
    quote_go(&out, s);
    return str_take_bytes(a, &out);
}

char *str_quote(struct arena *a, const char *s)
{
    return str_quote_slice(a, slice_str(s));
}

const char **str_split(struct arena *a, const char *s, char separator)
{
    size_t n = *s != '\0';
    for (const char *c = s; *c != '\0'; c++) {
        n += *c == separator;
    }
    const char **parts = xarena_calloc(a, n + 1, sizeof(*parts));
    char *rest = str_copy(a, s);
    for (size_t i = 0; i < n; i++) {
        parts[i] = rest;
        rest = strchrnul(rest, separator);
        *rest++ = '\0';
    }
    return parts;
}

char *str_join(struct arena *a, const char *const *list, const char *separator)
{
    size_t len = 0, separator_len = strlen(separator);
    for (size_t i = 0; list != NULL && list[i] != NULL; i++) {
        len += separator_len + strlen(list[i]);
    }
    char *joined = xarena_alloc(a, len + 1);
    char *end = joined;
    *end = '\0';
    for (size_t i = 0; list != NULL && list[i] != NULL; i++) {
        for (const char *c = separator; i > 0 && *c != '\0'; c++) {
            *end++ = *c;
        }
        end = stpcpy(end, list[i]);
    }
    return joined;
}

char *str_host_port(struct arena *a, const char *host, int64_t port)
{
    return str_printf(a, strchr(host, ':') != NULL ? "[%s]:%lld" : "%s:%lld", host,
                      (long long)port);
}

char *str_hex(struct arena *a, struct slice data)
{
    struct bytes text = {0};
    for (size_t i = 0; i < data.len; i++) {
        bytes_printf(&text, "%02x", data.data[i]);
    }
    return str_take_bytes(a, &text);
}

char *str_base64(struct arena *a, struct slice data, enum base64_alphabet alphabet)
{
    struct bytes out = {0};
    if (alphabet == BASE64_PADDED) {
        base64_encode(data, &out);
    } else {
        base64url_encode(data, &out);
    }
    return str_take_bytes(a, &out);
}

/* The offset that Go reports for text that is not base64. */
static size_t base64_fault_offset(struct slice text, bool padded)
{
    size_t n_digits = 0;
    size_t at = 0;
    for (; at < text.len; at++) {
        uint8_t c = text.data[at];
        if (isalnum(c) || c == (padded ? '+' : '-') || c == (padded ? '/' : '_')) {
            n_digits++;
        } else if (c != '\r' && c != '\n') {
            break;
        }
    }
    size_t n_open = n_digits % 4;
    if (at == text.len) {
        return at - n_open;
    }
    if (!padded || text.data[at] != '=' || n_open < 2) {
        return at;
    }
    if (n_open == 3 || at + 1 == text.len) {
        return at + 1;
    }
    return text.data[at + 1] == '=' ? at + 2 : at;
}

bool str_unbase64(struct arena *a, struct slice text, enum base64_alphabet alphabet,
                  struct slice *out)
{
    bool padded = alphabet == BASE64_PADDED;
    struct bytes data = {0};
    enum err e = padded ? base64_decode(text, &data) : base64url_decode(text, &data);
    out->len = e == OK ? data.len : base64_fault_offset(text, padded);
    out->data = (const uint8_t *)str_take_bytes(a, &data);
    return e == OK;
}
