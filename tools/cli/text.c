/* text.c - unquoting, numbers, sizes and words the way Go's library has them. */
#include "tools/cli/text.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/assert.h"
#include "base/quote.h"
#include "base/utf8.h"

#define DISTANCE_WORD_MAX 63u
#define RUNE_MAX 0x10ffffu

void text_hex_escape(struct bytes *out, struct slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        bytes_printf(out, "\\x%02x", s.data[i]);
    }
}

static bool hex_digits(struct slice s, size_t at, size_t n, uint32_t *out)
{
    uint32_t v = 0;
    for (size_t i = 0; i < n; i++) {
        if (at + i >= s.len || !isxdigit(s.data[at + i])) {
            return false;
        }
        int c = tolower(s.data[at + i]);
        v = v * 16 + (uint32_t)(c <= '9' ? c - '0' : c - 'a' + 10);
    }
    *out = v;
    return true;
}

/* The escape after the backslash at s[at]; returns where it ends, 0 when it is none. */
static size_t unescape(struct slice s, size_t at, struct bytes *out)
{
    static const char names[] = "abfnrtv\\\"";
    static const char values[] = "\a\b\f\n\r\t\v\\\"";
    char c = (char)s.data[at];
    const char *p = c == '\0' ? NULL : strchr(names, c);
    uint32_t v = 0;
    if (p != NULL) {
        bytes_add(out, &values[p - names], 1);
        return at + 1;
    }
    if (c == 'x' && hex_digits(s, at + 1, 2, &v)) {
        uint8_t b = (uint8_t)v;
        bytes_add(out, &b, 1);
        return at + 3;
    }
    size_t n = c == 'u' ? 4 : c == 'U' ? 8 : 0;
    if (n > 0) {
        if (!hex_digits(s, at + 1, n, &v) || v > RUNE_MAX || (v >= 0xd800 && v < 0xe000)) {
            return 0;
        }
        utf8_add(out, v);
        return at + 1 + n;
    }
    for (size_t i = 0; i < 3; i++) {
        if (at + i >= s.len || s.data[at + i] < '0' || s.data[at + i] > '7') {
            return 0;
        }
        v = v * 8 + (uint32_t)(s.data[at + i] - '0');
    }
    uint8_t b = (uint8_t)v;
    bytes_add(out, &b, 1);
    return v > 255 ? 0 : at + 3;
}

enum err text_unquote(struct slice s, struct bytes *out, size_t *used)
{
    if (s.len < 2 || (s.data[0] != '"' && s.data[0] != '`')) {
        return ERR_INVALID;
    }
    char quote = (char)s.data[0];
    for (size_t i = 1; i < s.len;) {
        char c = (char)s.data[i];
        if (c == quote) {
            *used = i + 1;
            return OK;
        }
        if (quote == '"' && c == '\\') {
            i = i + 1 < s.len ? unescape(s, i + 1, out) : 0;
            if (i == 0) {
                return ERR_INVALID;
            }
        } else {
            bytes_add(out, &s.data[i], 1);
            i++;
        }
    }
    return ERR_INVALID;
}

static enum err number_failed(const char *function, const char *s, const char *what,
                              struct err_ctx *why)
{
    struct bytes q = {0};
    quote_go(&q, slice_str(s));
    enum err e = err_set(why, ERR_INVALID, "strconv.%s: parsing %.*s: %s", function, (int)q.len,
                         (const char *)q.data, what);
    bytes_deinit(&q);
    return e;
}

static int digit_of(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : isalpha((unsigned char)c) ? tolower(c) - 'a' + 10 : 36;
}

/* Take off 0x, 0o, 0b or 0. */
static const char *take_base(const char *s, unsigned *base)
{
    *base = 10;
    if (s[0] != '0' || s[1] == '\0') {
        return s;
    }
    int c = tolower(s[1]);
    *base = c == 'x' ? 16 : c == 'b' ? 2 : 8;
    return c == 'x' || c == 'b' || c == 'o' ? s + 2 : s + 1;
}

/* 0: well; 1: syntax; 2: out of range, *out being the largest. */
static int magnitude(const char *s, unsigned base, uint64_t *out)
{
    bool any_base = base == 0;
    const char *start = s;
    if (any_base) {
        s = take_base(s, &base);
    }
    if (*s == '\0') {
        return 1;
    }
    uint64_t v = 0;
    bool over = false;
    for (const char *p = s; *p != '\0'; p++) {
        if (any_base && *p == '_' && p > start && p[1] != '\0' && p[1] != '_') {
            continue;
        }
        int d = digit_of(*p);
        if (d >= (int)base) {
            return 1;
        }
        over = over || __builtin_mul_overflow(v, (uint64_t)base, &v) ||
               __builtin_add_overflow(v, (uint64_t)d, &v);
    }
    *out = over ? UINT64_MAX : v;
    return over ? 2 : 0;
}

enum err text_uint(const char *s, unsigned base, uint64_t *out, struct err_ctx *why)
{
    int failed = magnitude(s, base, out);
    return failed == 0 ? OK
                       : number_failed("ParseUint", s,
                                       failed == 1 ? "invalid syntax" : "value out of range", why);
}

enum err text_int(const char *s, unsigned base, int64_t *out, struct err_ctx *why)
{
    bool negative = *s == '-';
    uint64_t v = 0;
    int failed = magnitude(*s == '-' || *s == '+' ? s + 1 : s, base, &v);
    if (failed == 0 && v > (uint64_t)INT64_MAX + (negative ? 1u : 0u)) {
        failed = 2;
    }
    if (failed != 0) {
        return number_failed("ParseInt", s, failed == 1 ? "invalid syntax" : "value out of range",
                             why);
    }
    *out = negative ? (int64_t)(0 - v) : (int64_t)v;
    return OK;
}

enum err text_bool(const char *s, bool *out, struct err_ctx *why)
{
    static const char *const yes[] = {"1", "t", "T", "TRUE", "true", "True"};
    static const char *const no[] = {"0", "f", "F", "FALSE", "false", "False"};
    for (size_t i = 0; i < ARRAY_LEN(yes); i++) {
        if (strcmp(s, yes[i]) == 0 || strcmp(s, no[i]) == 0) {
            *out = strcmp(s, yes[i]) == 0;
            return OK;
        }
    }
    return number_failed("ParseBool", s, "invalid syntax", why);
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f' || c == '\v';
}

/* Length of the quoted word at `s`, or 0 when its quote is never closed. */
static size_t quoted_len(const char *s)
{
    for (size_t i = 1; s[i] != '\0'; i++) {
        if (s[0] == '"' && s[i] == '\\' && s[i + 1] != '\0') {
            i++;
        } else if (s[i] == s[0]) {
            return i + 1;
        }
    }
    return 0;
}

/* A bare word runs to the next blank, except that its first character may not be a quote. */
static size_t bare_len(const char *s)
{
    size_t n = 0;
    while (s[n] != '\0' && !is_blank(s[n])) {
        n++;
    }
    return n;
}

enum err text_words(const char *line, void (*word)(void *arg, struct slice w), void *arg,
                    struct err_ctx *why)
{
    for (const char *s = line; *s != '\0';) {
        bool quote = *s == '"' || *s == '\'';
        size_t n = quote ? quoted_len(s) : bare_len(s);
        if (n == 0 && quote) {
            return err_set(why, ERR_INVALID, "a quote is not closed");
        }
        if (n == 0) {
            s++; /* a blank */
            continue;
        }
        if (*s == '"') {
            struct bytes plain = {0};
            size_t used = 0;
            if (text_unquote(slice_of(s, n), &plain, &used) != OK) {
                bytes_deinit(&plain);
                return err_set(why, ERR_INVALID, "invalid syntax");
            }
            word(arg, bytes_slice(&plain));
            bytes_deinit(&plain);
        } else {
            word(arg, quote ? slice_of(s + 1, n - 2) : slice_of(s, n));
        }
        s += n;
    }
    return OK;
}

unsigned text_distance(const char *a, const char *b)
{
    unsigned row[DISTANCE_WORD_MAX + 1];
    size_t na = strlen(a);
    size_t nb = strlen(b);
    if (na > DISTANCE_WORD_MAX || nb > DISTANCE_WORD_MAX) {
        return DISTANCE_WORD_MAX;
    }
    for (unsigned j = 0; j <= nb; j++) {
        row[j] = j;
    }
    for (unsigned i = 1; i <= na; i++) {
        unsigned corner = row[0];
        row[0] = i;
        for (size_t j = 1; j <= nb; j++) {
            unsigned change = corner + (tolower(a[i - 1]) == tolower(b[j - 1]) ? 0u : 1u);
            corner = row[j];
            unsigned least = row[j] < row[j - 1] ? row[j] + 1 : row[j - 1] + 1;
            row[j] = change < least ? change : least;
        }
    }
    return row[nb];
}
