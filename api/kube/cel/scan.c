/* scan.c - tokens. The source ends with a NUL, so looking ahead needs no bounds. */
#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "api/kube/cel/tree.h"
#include "base/utf8.h"

#define DIGITS "0123456789"
#define HEX_DIGITS DIGITS "abcdefABCDEF"

static bool is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

static const char *skip_blank(const char *p)
{
    for (;;) {
        p += strspn(p, " \t\r\n\f");
        if (p[0] != '/' || p[1] != '/') {
            return p;
        }
        p += strcspn(p, "\n");
    }
}

/* Report the text from the token's start up to and including the character at `last`. */
static const char *unrecognized(struct cel_compiler *c, const char *last)
{
    const char *start = (const char *)c->token.text.data;
    const char *end = last + (*last != '\0' && *last != '\n');
    while ((*end & 0xc0) == 0x80) {
        end++;
    }
    cel_report(c, c->token.offset, "Syntax error: token recognition error at: '%.*s'",
               (int)(end - start), start);
    return end;
}

static const char *scan_number(struct cel_token *token, const char *p)
{
    token->kind = TOKEN_NUMBER;
    token->value.kind = CEL_INT;
    if (p[0] == '0' && p[1] == 'x' && is_one_of(p[2], HEX_DIGITS)) {
        p += 2 + strspn(p + 2, HEX_DIGITS);
    } else {
        p += strspn(p, DIGITS);
        if (p[0] == '.' && is_one_of(p[1], DIGITS)) {
            token->value.kind = CEL_DOUBLE;
            p += 1 + strspn(p + 1, DIGITS);
        }
        if (is_one_of(p[0], "eE") && is_one_of(p[1 + is_one_of(p[1], "+-")], DIGITS)) {
            token->value.kind = CEL_DOUBLE;
            p += 2 + strspn(p + 2, DIGITS);
        }
    }
    if (token->value.kind == CEL_INT && is_one_of(*p, "uU")) {
        token->value.kind = CEL_UINT;
        p++;
    }
    return p;
}

struct cel_value cel_scan_number(struct cel_compiler *c, bool negative)
{
    const char *text = str_of_slice(c->scratch, c->token.text);
    struct cel_value number = c->token.value;
    bool valid;
    if (number.kind == CEL_DOUBLE) {
        number.real = strtod(text, NULL) * (negative ? -1 : 1);
        valid = isfinite(number.real);
    } else {
        errno = 0;
        uint64_t magnitude = strtoull(text, NULL, text[1] == 'x' ? 16 : 10);
        valid =
            errno == 0 && (number.kind == CEL_UINT || magnitude <= (uint64_t)INT64_MAX + negative);
        number.natural = negative ? 0 - magnitude : magnitude;
    }
    if (!valid) {
        cel_report(c, c->token.offset, "invalid %s literal", cel_types[number.kind].name);
    }
    return number;
}

/* `p` is behind a backslash. Returns the length of the escape from there; 0 when it is invalid. */
static size_t scan_escape(const char *p, bool is_bytes, struct bytes *out)
{
    static const char letters[] = "abfnrtv\\'\"`?";
    if (is_one_of(*p, letters)) {
        bytes_add(out, &"\a\b\f\n\r\t\v\\'\"`?"[strchr(letters, *p) - letters], 1);
        return 1;
    }
    bool octal = is_one_of(*p, "0123");
    if (!octal && !is_one_of(*p, is_bytes ? "xX" : "xXuU")) {
        return 0;
    }
    size_t n = octal ? 3 : *p == 'U' ? 8 : *p == 'u' ? 4 : 2;
    const char *first = octal ? p : p + 1;
    if (strspn(first, octal ? "01234567" : HEX_DIGITS) < n) {
        return 0;
    }
    char digits[9] = {0};
    memcpy(digits, first, n);
    uint32_t code = (uint32_t)strtoul(digits, NULL, octal ? 8 : 16);
    if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) {
        return 0;
    }
    if (is_bytes) {
        bytes_add(out, &(uint8_t){(uint8_t)code}, 1);
    } else {
        utf8_add(out, code);
    }
    return octal ? n : n + 1;
}

static const char *scan_string(struct cel_compiler *c, const char *quote, bool is_bytes, bool raw)
{
    const char *end = (const char *)c->source.data + c->source.len;
    size_t n_quotes = quote[1] == quote[0] && quote[2] == quote[0] ? 3 : 1;
    struct bytes out = {0};
    const char *p = quote + n_quotes;
    while (c->n_issues == 0 && strncmp(p, quote, n_quotes) != 0) {
        if (p == end || (n_quotes == 1 && is_one_of(*p, "\r\n"))) {
            p = unrecognized(c, p);
        } else if (*p == '\\' && !raw) {
            size_t n = scan_escape(p + 1, is_bytes, &out);
            p = n > 0 ? p + 1 + n : unrecognized(c, p + 1);
        } else {
            bytes_add(&out, *p == '\r' ? "\n" : p, 1);
            p += p[0] == '\r' && p[1] == '\n' ? 2 : 1;
        }
    }
    size_t len = out.len;
    c->token.kind = TOKEN_LITERAL;
    c->token.value = cel_string(slice_of(str_take_bytes(c->arena, &out), len));
    c->token.value.kind = is_bytes ? CEL_BYTES : CEL_STRING;
    return c->n_issues == 0 ? p + n_quotes : p;
}

static const char *scan_word(struct cel_token *token, const char *p)
{
    struct slice word = slice_of(p, 0);
    while (isalnum(word.data[word.len]) || word.data[word.len] == '_') {
        word.len++;
    }
    token->kind = TOKEN_LITERAL;
    if (slice_eq(word, slice_str("true")) || slice_eq(word, slice_str("false"))) {
        token->value = cel_bool(*p == 't');
    } else if (!slice_eq(word, slice_str("null"))) {
        token->kind = slice_eq(word, slice_str("in")) ? TOKEN_OPERATOR : TOKEN_NAME;
    }
    return p + word.len;
}

/* Returns the end of the token that starts at `p`. */
static const char *scan_token(struct cel_compiler *c, const char *p)
{
    bool is_bytes = is_one_of(p[0], "bB");
    bool raw = is_one_of(p[is_bytes], "rR");
    if (is_one_of(p[is_bytes + raw], "'\"")) {
        return scan_string(c, p + is_bytes + raw, is_bytes, raw);
    }
    if (is_one_of(p[*p == '.'], DIGITS)) {
        return scan_number(&c->token, p);
    }
    if (isalpha((uint8_t)*p) || *p == '_') {
        return scan_word(&c->token, p);
    }
    if (*p == '`') {
        const char *end = p + 1;
        while (isalnum((uint8_t)*end) || is_one_of(*end, "_.-/ ")) {
            end++;
        }
        c->token.kind = TOKEN_QUOTED_NAME;
        return *end == '`' && end > p + 1 ? end + 1 : unrecognized(c, end);
    }
    if ((is_one_of(*p, "=!<>") && p[1] == '=') || (is_one_of(*p, "&|") && p[1] == *p)) {
        c->token.kind = TOKEN_OPERATOR;
        return p + 2;
    }
    if (is_one_of(*p, "()[]{}.,:?!<>+-*/%")) {
        c->token.kind = (uint8_t)*p;
        return p + 1;
    }
    return unrecognized(c, p + is_one_of(*p, "=&|"));
}

void cel_scan(struct cel_compiler *c)
{
    const char *source = (const char *)c->source.data;
    const char *p = skip_blank(source + c->token.offset + c->token.text.len);
    c->token = (struct cel_token){.offset = (uint32_t)(p - source), .text = slice_of(p, 0)};
    if (c->n_issues == 0 && c->token.offset < c->source.len) {
        c->token.text.len = (size_t)(scan_token(c, p) - p);
    }
    if (c->n_issues > 0) {
        c->token.kind = TOKEN_END;
        c->token.text.len = 0;
    }
}
