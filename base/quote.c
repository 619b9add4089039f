/* quote.c - escape what Go escapes. The C library knows which code points are assigned. */
#include "base/quote.h"

#include <locale.h>
#include <wctype.h>

#include "base/assert.h"
#include "base/utf8.h"

/* Go's unicode.IsPrint: assigned, and neither a space, a format character nor private.
 * The locale is loaded for the first character that needs it. */
static bool is_printable(uint32_t code, locale_t *unicode)
{
    static const struct {
        uint32_t first, last;
    } hidden[] = {{0x7f, 0xa0},       {0xad, 0xad},       {0x600, 0x605},     {0x61c, 0x61c},
                  {0x6dd, 0x6dd},     {0x70f, 0x70f},     {0x1680, 0x1680},   {0x180e, 0x180e},
                  {0x2000, 0x200f},   {0x2028, 0x202f},   {0x205f, 0x206f},   {0x3000, 0x3000},
                  {0xe000, 0xf8ff},   {0xfeff, 0xfeff},   {0xfff0, 0xfffb},   {0xfffe, 0xffff},
                  {0x1bca0, 0x1bca3}, {0x1d173, 0x1d17a}, {0xe0000, 0xe00ff}, {0xf0000, 0x10ffff}};
    if (code < 0x7f) {
        return code >= ' ';
    }
    for (size_t i = 0; i < ARRAY_LEN(hidden); i++) {
        if (code >= hidden[i].first && code <= hidden[i].last) {
            return false;
        }
    }
    *unicode = *unicode != NULL ? *unicode : newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    return *unicode == NULL || iswprint_l((wint_t)code, *unicode) != 0;
}

void quote_text(struct bytes *out, struct slice s)
{
    static const char letters[256] = {
        ['\a'] = 'a', ['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r',
        ['\t'] = 't', ['\v'] = 'v', ['"'] = '"',  ['\\'] = '\\'};
    locale_t unicode = NULL;
    for (size_t at = 0, len = 0; at<s.len; at += len> 0 ? len : 1) {
        uint32_t code = 0;
        len = utf8_first(slice_of(s.data + at, s.len - at), &code);
        if (letters[s.data[at]] != 0) {
            bytes_printf(out, "\\%c", letters[s.data[at]]);
        } else if (len > 0 && is_printable(code, &unicode)) {
            bytes_add(out, s.data + at, len);
        } else if (len <= 1) {
            bytes_printf(out, "\\x%02x", s.data[at]);
        } else {
            bytes_printf(out, code < 0x10000 ? "\\u%04x" : "\\U%08x", code);
        }
    }
    if (unicode != NULL) {
        freelocale(unicode);
    }
}

void quote_go(struct bytes *out, struct slice s)
{
    bytes_add_str(out, "\"");
    quote_text(out, s);
    bytes_add_str(out, "\"");
}

void quote_json(struct bytes *out, struct slice s)
{
    static const char letters[256] = {['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r',
                                      ['\t'] = 't', ['"'] = '"',  ['\\'] = '\\'};
    bytes_add_str(out, "\"");
    for (size_t at = 0, len = 0; at<s.len; at += len> 0 ? len : 1) {
        uint32_t code = 0;
        len = utf8_first(slice_of(s.data + at, s.len - at), &code);
        if (letters[s.data[at]] != 0) {
            bytes_printf(out, "\\%c", letters[s.data[at]]);
        } else if (len == 0 || code < ' ' || code == '<' || code == '>' || code == '&' ||
                   code == 0x2028 || code == 0x2029) {
            bytes_printf(out, "\\u%04x", len == 0 ? 0xfffd : code);
        } else {
            bytes_add(out, s.data + at, len);
        }
    }
    bytes_add_str(out, "\"");
}
