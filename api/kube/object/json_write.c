/* json_write.c - the JSON writers.
 *
 * Every child is written with a comma behind it, and the closing bracket replaces the last comma.
 */
#include "api/kube/object/json.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/scan.h"
#include "base/utf8.h"

#define NUMBER_BYTES 32u
#define ENCODE_FIRST_BYTES 1024u

/* Go also escapes what would be unsafe in HTML. Setting bit 1 turns '<' into '>'. */
static inline uint64_t word_needs_escape(uint64_t word)
{
    return word_special(word) | word_equal(word | WORD_ONES * 2, '>') | word_equal(word, '&');
}

static inline bool is_plain(uint8_t c)
{
    const uint64_t escaped = UINT32_MAX | 1ull << '"' | 1ull << '&' | 1ull << '<' | 1ull << '>';
    return c < 64 ? (escaped >> c & 1) == 0 : c < 0x80 && c != '\\';
}

/* Append the plain characters at the front of `s` and return their number. */
static inline size_t write_plain(struct bytes *out, struct slice s)
{
    uint8_t *to = codec_room(out, s.len);
    size_t n = 0;
    for (; n + WORD_BYTES <= s.len && word_needs_escape(word_load(s.data + n)) == 0;
         n += WORD_BYTES) {
        memcpy(to + n, s.data + n, WORD_BYTES);
    }
    for (; n < s.len && is_plain(s.data[n]); n++) {
        to[n] = s.data[n];
    }
    out->len += n;
    return n;
}

/* Append the character at the front of `s` and return its length. */
static size_t write_special(struct bytes *out, struct slice s)
{
    static const char letters[256] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                      ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
    if (letters[s.data[0]] != 0) {
        codec_put(out, '\\');
        codec_put(out, letters[s.data[0]]);
        return 1;
    }
    uint32_t code = 0;
    size_t len = utf8_first(s, &code);
    if (len > 1 && code != 0x2028 && code != 0x2029) {
        bytes_add(out, s.data, len);
        return len;
    }
    bytes_add_str(out, "\\u");
    for (int shift = 12; shift >= 0; shift -= 4) {
        codec_put(out, "0123456789abcdef"[(len == 0 ? 0xFFFD : code) >> shift & 15]);
    }
    return len == 0 ? 1 : len;
}

void kube_json_write_string(struct bytes *out, struct slice string)
{
    codec_put(out, '"');
    for (size_t at = 0; at < string.len;) {
        at += write_plain(out, slice_of(string.data + at, string.len - at));
        if (at < string.len) {
            at += write_special(out, slice_of(string.data + at, string.len - at));
        }
    }
    codec_put(out, '"');
}

void kube_json_write_int(struct bytes *out, int64_t integer)
{
    char text[NUMBER_BYTES];
    size_t at = sizeof(text);
    uint64_t rest = integer < 0 ? -(uint64_t)integer : (uint64_t)integer;
    do {
        text[--at] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (integer < 0) {
        text[--at] = '-';
    }
    bytes_add(out, text + at, sizeof(text) - at);
}

/* The fewest digits that identify a positive number. Returns the exponent of the first digit. */
static int shortest_digits(double real, char digits[NUMBER_BYTES])
{
    for (int n = isnormal(real) ? DBL_DIG : 2; n <= DBL_DECIMAL_DIG; n++) {
        (void)snprintf(digits, NUMBER_BYTES, "%.*e", n - 1, real);
        if (strtod(digits, NULL) == real) {
            break;
        }
    }
    size_t end = strcspn(digits, "e");
    int exponent = (int)strtol(digits + end + 1, NULL, 10);
    while (digits[end - 1] == '0') {
        end--;
    }
    digits[end] = '\0';
    memmove(digits + 1, digits + 2, end - 1); /* over the decimal point */
    return exponent;
}

void kube_json_write_double(struct bytes *out, double real)
{
    static const char zeros[] = "00000000000000000000";
    if (!isfinite(real) || real == 0) {
        bytes_add_str(out, real == 0 ? "0" : "null");
        return;
    }
    char digits[NUMBER_BYTES];
    int exponent = shortest_digits(fabs(real), digits);
    int n = (int)strlen(digits);
    bytes_add_str(out, real < 0 ? "-" : "");
    if (exponent < -6 || exponent > 20) {
        bytes_printf(out, "%c%s%se%+d", digits[0], n > 1 ? "." : "", digits + 1, exponent);
    } else if (exponent < 0) {
        bytes_printf(out, "0.%.*s%s", -exponent - 1, zeros, digits);
    } else if (n <= exponent + 1) {
        bytes_printf(out, "%s%.*s", digits, exponent + 1 - n, zeros);
    } else {
        bytes_printf(out, "%.*s.%s", exponent + 1, digits, digits + exponent + 1);
    }
}

static inline void write_close(struct bytes *out, char bracket)
{
    out->len -= out->data[out->len - 1] == ',';
    codec_put(out, bracket);
}

/* A raw `element` type keeps the order of members; all others sort them. */
static void write_children(struct bytes *out, const struct val *v, const struct kube_type *element)
{
    bool is_map = v->type == VAL_MAP;
    bool sort = is_map && (element == NULL || element->shape != KUBE_RAW);
    struct val *copies = NULL;
    codec_put(out, is_map ? '{' : '[');
    for (const struct val *child = sort ? codec_sorted(v, &copies) : v->first; child != NULL;
         child = child->next) {
        if (is_map) {
            kube_json_write_string(out, val_key(child));
            codec_put(out, ':');
        }
        kube_json_write_typed(out, child, element);
        codec_put(out, ',');
    }
    write_close(out, is_map ? '}' : ']');
    free(copies);
}

void kube_json_write(struct bytes *out, const struct val *v)
{
    switch (v == NULL ? VAL_NULL : v->type) {
    case VAL_NULL:
        bytes_add_str(out, "null");
        break;
    case VAL_BOOL:
        bytes_add_str(out, v->boolean ? "true" : "false");
        break;
    case VAL_INT:
        kube_json_write_int(out, v->integer);
        break;
    case VAL_DOUBLE:
        kube_json_write_double(out, v->real);
        break;
    case VAL_STRING:
        kube_json_write_string(out, val_text(v->string, v->len));
        break;
    case VAL_LIST:
    case VAL_MAP:
        write_children(out, v, &kube_scalar_types[KUBE_RAW]);
        break;
    }
}

/* Upstream stores protobuf, where an empty list or map is the same as an absent one. */
static bool is_omitted(const struct val *v, const struct kube_field *field)
{
    if (field->type->shape == KUBE_LIST || field->type->shape == KUBE_MAP) {
        return v->type == VAL_NULL || (v->len == 0 && !field->keep_empty);
    }
    return codec_is_zero(v, field);
}

static void write_struct(struct bytes *out, const struct val *v, const struct kube_type *type)
{
    static const char *const zero_texts[KUBE_UNION + 1] = {
        [KUBE_STRING] = "\"\"", [KUBE_INT32] = "0",        [KUBE_INT64] = "0",
        [KUBE_BOOL] = "false",  [KUBE_QUANTITY] = "\"0\"", [KUBE_INT_OR_STRING] = "0"};
    struct val *members[KUBE_FIELDS_MAX];
    uint64_t present = kube_fields_of(v, type, members);
    codec_put(out, '{');
    for (uint64_t rest = present | type->always_mask; rest != 0; rest &= rest - 1) {
        int i = __builtin_ctzll(rest);
        const struct kube_field *field = &type->fields[i];
        bool has_value = (present >> i & 1) != 0 && !is_omitted(members[i], field);
        if (!has_value && !field->always) {
            continue;
        }
        uint8_t *to = codec_room(out, field->name_len + 3);
        memcpy(to + 1, field->name, field->name_len);
        to[0] = to[field->name_len + 1] = '"';
        to[field->name_len + 2] = ':';
        out->len += field->name_len + 3;
        if (has_value) {
            kube_json_write_typed(out, members[i], field->type);
        } else if (field->type->shape == KUBE_STRUCT && !field->pointer) {
            write_struct(out, NULL, field->type);
        } else {
            const char *zero = zero_texts[field->type->shape];
            bytes_add_str(out, zero == NULL || field->pointer ? "null" : zero);
        }
        codec_put(out, ',');
    }
    write_close(out, '}');
}

void kube_json_write_typed(struct bytes *out, const struct val *v, const struct kube_type *type)
{
    if (v == NULL || v->type < VAL_LIST || type == &kube_scalar_types[KUBE_RAW]) {
        kube_json_write(out, v);
    } else if (type == NULL || type->custom != NULL) {
        write_children(out, v, NULL);
    } else if (type->shape == KUBE_UNION) {
        kube_json_write_typed(out, v, kube_union_choice(type, v)->type);
    } else if (type->shape == KUBE_STRUCT && v->type == VAL_MAP) {
        write_struct(out, v, type);
    } else {
        write_children(out, v, type->element);
    }
}

char *kube_json_text(struct arena *a, const struct val *v)
{
    struct bytes out = {0};
    kube_json_write(&out, v);
    return str_take_bytes(a, &out);
}

struct slice kube_json_encode(struct arena *a, const struct val *v, const struct kube_type *type)
{
    struct bytes out = {0};
    bytes_reserve(&out, ENCODE_FIRST_BYTES);
    kube_json_write_typed(&out, v, type);
    size_t len = out.len;
    return slice_of(str_take_bytes(a, &out), len);
}

static void start_line(struct bytes *out, size_t depth)
{
    size_t spaces = 2 * (depth < KUBE_INDENT_MAX ? depth : KUBE_INDENT_MAX);
    codec_put(out, '\n');
    memset(bytes_reserve(out, spaces), ' ', spaces);
    out->len += spaces;
}

void kube_json_indent(struct bytes *out, struct slice json, unsigned depth)
{
    bool just_opened = false;
    for (size_t at = 0; at < json.len; at++) {
        uint8_t c = json.data[at];
        if (c <= ' ') {
            continue;
        }
        bool closes = (c == '}' || c == ']') && depth > 0;
        depth -= closes;
        if (closes != just_opened) {
            start_line(out, depth);
        }
        just_opened = c == '{' || c == '[';
        depth += just_opened;
        if (c == '"') {
            struct slice string = kube_scan_value(slice_of(json.data + at, json.len - at));
            bytes_add(out, string.data, string.len);
            at += string.len > 0 ? string.len - 1 : json.len;
            continue;
        }
        codec_put(out, (char)c);
        if (c == ',') {
            start_line(out, depth);
        } else if (c == ':') {
            codec_put(out, ' ');
        }
    }
}
