/* json_write.c - the JSON writers.
 *
 * Every child is written with a comma behind it, and the closing bracket replaces the last comma.
 */
#include "api/kube/object/json.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/scan.h"
#include "base/scratch.h"
#include "base/short_text.h"
#include "base/utf8.h"

#define NUMBER_BYTES 32u
#define STACK_BYTES 6144u /* a longer text moves to the heap before it is copied to the arena */

/* The text so far reaches from `start` to `at`. It is in `heap`, or still on the stack. */
struct sink {
    uint8_t *start, *at, *end;
    struct bytes *heap;
};

static void grow(struct sink *s, size_t n)
{
    size_t len = (size_t)(s->at - s->start);
    struct bytes *heap = s->heap;
    if (s->start == heap->data) {
        heap->len = len;
    } else {
        (void)bytes_reserve(heap, len + n);
        bytes_add(heap, s->start, len);
    }
    (void)bytes_reserve(heap, n);
    size_t usable = STRICT_BUILD ? len + n : heap->cap;
    *s = (struct sink){heap->data, heap->data + len, heap->data + usable, heap};
}

static inline uint8_t *room(struct sink *s, size_t n)
{
    if ((size_t)(s->end - s->at) < n) {
        grow(s, n);
    }
    return s->at;
}

static inline void put(struct sink *s, char c)
{
    *room(s, 1) = (uint8_t)c;
    s->at++;
}

static inline void put_bytes(struct sink *s, const void *data, size_t n)
{
    s->at = mempcpy(room(s, n), data, n);
}

static inline void put_str(struct sink *s, const char *text)
{
    put_bytes(s, text, strlen(text));
}

static struct sink sink_open(struct bytes *out)
{
    uint8_t *at = codec_room(out, 1);
    return (struct sink){out->data, at, STRICT_BUILD ? at + 1 : out->data + out->cap, out};
}

static void sink_close(const struct sink *s)
{
    s->heap->len = (size_t)(s->at - s->start);
}

/* Go also escapes what would be unsafe in HTML. Setting bit 1 turns '<' into '>', and setting bit 2
 * turns a quote into '&'. */
static inline bool needs_escape(uint64_t x, uint64_t y)
{
#ifdef __SSE2__
    __m128i bytes = _mm_set_epi64x((int64_t)x, (int64_t)y);
    return _mm_movemask_epi8(_mm_cmpeq_epi8(bytes | _mm_set1_epi8(2), _mm_set1_epi8('>')) |
                             _mm_cmpeq_epi8(bytes | _mm_set1_epi8(4), _mm_set1_epi8('&')) |
                             _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\')) |
                             _mm_cmplt_epi8(bytes, _mm_set1_epi8(' '))) != 0; /* signed */
#else
    return (word_special(x) | word_equal(x | WORD_ONES * 2, '>') | word_equal(x, '&') |
            word_special(y) | word_equal(y | WORD_ONES * 2, '>') | word_equal(y, '&')) != 0;
#endif
}

/* Copy the words at two offsets, and tell whether they are plain. */
static inline bool copy_words(uint8_t *to, const uint8_t *from, size_t first, size_t second)
{
    memcpy(to + first, from + first, WORD_BYTES);
    memcpy(to + second, from + second, WORD_BYTES);
    return !needs_escape(word_load(from + first), word_load(from + second));
}

static inline bool is_plain(uint8_t c)
{
    const uint64_t escaped = UINT32_MAX | 1ull << '"' | 1ull << '&' | 1ull << '<' | 1ull << '>';
    return c < 64 ? (escaped >> c & 1) == 0 : c < 0x80 && c != '\\';
}

/* Copy the plain characters at the front of `s` and return their number. The last word overlaps
 * the one before it, because a loop over single bytes ends in a mispredicted branch. */
__attribute__((always_inline)) static inline size_t copy_plain(uint8_t *restrict to, struct slice s)
{
    size_t n = 0;
    if (s.len >= WORD_BYTES) {
        size_t last = s.len - WORD_BYTES;
        while (n + WORD_BYTES < last && copy_words(to, s.data, n, n + WORD_BYTES)) {
            n += (size_t)2 * WORD_BYTES;
        }
        if (n + WORD_BYTES >= last && copy_words(to, s.data, n < last ? n : last, last)) {
            return s.len;
        }
    } else if (s.len >= sizeof(uint32_t)) {
        uint32_t head;
        uint32_t tail;
        memcpy(&head, s.data, sizeof(head));
        memcpy(&tail, s.data + s.len - sizeof(tail), sizeof(tail));
        if (!needs_escape((uint64_t)head << 32 | tail, WORD_ONES * 'a')) {
            memcpy(to, &head, sizeof(head));
            memcpy(to + s.len - sizeof(tail), &tail, sizeof(tail));
            return s.len;
        }
    }
    for (; n < s.len && is_plain(s.data[n]); n++) {
        to[n] = s.data[n];
    }
    return n;
}

/* Append the character at the front of `s` and return its length. */
static size_t write_special(struct sink *out, struct slice s)
{
    static const char letters[256] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                      ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
    if (letters[s.data[0]] != 0) {
        put(out, '\\');
        put(out, letters[s.data[0]]);
        return 1;
    }
    uint32_t code = 0;
    size_t len = utf8_first(s, &code);
    if (len > 1 && code != 0x2028 && code != 0x2029) {
        put_bytes(out, s.data, len);
        return len;
    }
    put_str(out, "\\u");
    for (int shift = 12; shift >= 0; shift -= 4) {
        put(out, "0123456789abcdef"[(len == 0 ? 0xFFFD : code) >> shift & 15]);
    }
    return len == 0 ? 1 : len;
}

__attribute__((noinline)) static void write_any_string(struct sink *out, struct slice rest)
{
    put(out, '"');
    for (;;) {
        uint8_t *to = room(out, rest.len + 1);
        size_t n = copy_plain(to, rest);
        if (n == rest.len) {
            to[n] = '"';
            out->at = to + n + 1;
            return;
        }
        out->at = to + n;
        n += write_special(out, slice_of(rest.data + n, rest.len - n));
        rest = slice_of(rest.data + n, rest.len - n);
    }
}

static void write_string(struct sink *out, struct slice s)
{
    uint8_t *to = out->at;
    if ((size_t)(out->end - to) < s.len + 2 || copy_plain(to + 1, s) < s.len) {
        write_any_string(out, s);
        return;
    }
    to[0] = to[s.len + 1] = '"';
    out->at = to + s.len + 2;
}

static void write_int(struct sink *out, int64_t integer)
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
    put_bytes(out, text + at, sizeof(text) - at);
}

void kube_json_write_string(struct bytes *out, struct slice string)
{
    struct sink sink = sink_open(out);
    write_string(&sink, string);
    sink_close(&sink);
}

void kube_json_write_int(struct bytes *out, int64_t integer)
{
    struct sink sink = sink_open(out);
    write_int(&sink, integer);
    sink_close(&sink);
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

static void write_double(struct sink *out, double real)
{
    struct bytes text = {0};
    kube_json_write_double(&text, real);
    put_bytes(out, text.data, text.len);
    bytes_deinit(&text);
}

static inline void write_close(struct sink *out, char bracket)
{
    out->at -= out->at[-1] == ',';
    put(out, bracket);
}

static void write_other(struct sink *out, const struct val *v, const struct kube_type *type);

__attribute__((always_inline)) static inline void write_value(struct sink *out, const struct val *v,
                                                              const struct kube_type *type)
{
    if (val_is(v, VAL_STRING)) {
        write_string(out, val_text(v->string, v->len));
    } else if (type == &kube_scalar_types[KUBE_RAW] && val_is(v, VAL_MAP) && v->first == NULL) {
        put_bytes(out, "{}", 2); /* most values of managedFields */
    } else {
        write_other(out, v, type);
    }
}

/* A raw `element` type keeps the order of members; all others sort them. */
static void write_children(struct sink *out, const struct val *v, const struct kube_type *element)
{
    bool is_map = v->type == VAL_MAP;
    bool sort = is_map && (element == NULL || element->shape != KUBE_RAW);
    struct val *copies = NULL;
    put(out, is_map ? '{' : '[');
    for (const struct val *child = sort ? codec_sorted(v, &copies) : v->first; child != NULL;
         child = child->next) {
        if (is_map) {
            write_string(out, val_key(child));
            put(out, ':');
        }
        write_value(out, child, element);
        put(out, ',');
    }
    write_close(out, is_map ? '}' : ']');
    if (sort) {
        free(copies);
    }
}

static void write_struct(struct sink *out, const struct val *v, const struct kube_type *type)
{
    static const char *const zero_texts[KUBE_UNION + 1] = {
        [KUBE_STRING] = "\"\"", [KUBE_INT32] = "0",        [KUBE_INT64] = "0",
        [KUBE_BOOL] = "false",  [KUBE_QUANTITY] = "\"0\"", [KUBE_INT_OR_STRING] = "0"};
    struct val *members[KUBE_FIELDS_MAX] SCRATCH;
    uint64_t present = kube_fields_of(v, type, members);
    put(out, '{');
    for (uint64_t rest = present | type->always_mask; rest != 0; rest &= rest - 1) {
        int i = __builtin_ctzll(rest);
        const struct kube_field *field = &type->fields[i];
        bool has_value = (present >> i & 1) != 0 && !codec_is_omitted(members[i], field);
        if (!has_value && !field->always) {
            continue;
        }
        uint8_t *to = room(out, field->name_len + 3);
        short_text_copy(to + 1, slice_of(field->name, field->name_len));
        to[0] = to[field->name_len + 1] = '"';
        to[field->name_len + 2] = ':';
        out->at = to + field->name_len + 3;
        if (has_value) {
            write_value(out, members[i], field->type);
        } else if (field->type->shape == KUBE_STRUCT && !field->pointer) {
            write_struct(out, NULL, field->type);
        } else {
            const char *zero = zero_texts[field->type->shape];
            put_str(out, zero == NULL || field->pointer ? "null" : zero);
        }
        put(out, ',');
    }
    write_close(out, '}');
}

static void write_other(struct sink *out, const struct val *v, const struct kube_type *type)
{
    if (v == NULL || v->type == VAL_NULL) {
        put_str(out, "null");
    } else if (v->type == VAL_BOOL) {
        put_str(out, v->boolean ? "true" : "false");
    } else if (v->type == VAL_INT) {
        write_int(out, v->integer);
    } else if (v->type == VAL_DOUBLE) {
        write_double(out, v->real);
    } else if (type == &kube_scalar_types[KUBE_RAW]) {
        write_children(out, v, type);
    } else if (type == NULL || type->custom != NULL) {
        write_children(out, v, NULL);
    } else if (type->shape == KUBE_UNION) {
        write_other(out, v, kube_union_choice(type, v)->type);
    } else if (type->shape == KUBE_STRUCT && v->type == VAL_MAP) {
        write_struct(out, v, type);
    } else {
        write_children(out, v, type->element);
    }
}

void kube_json_write_typed(struct bytes *out, const struct val *v, const struct kube_type *type)
{
    struct sink sink = sink_open(out);
    write_value(&sink, v, type);
    sink_close(&sink);
}

void kube_json_write(struct bytes *out, const struct val *v)
{
    kube_json_write_typed(out, v, &kube_scalar_types[KUBE_RAW]);
}

struct slice kube_json_encode(struct arena *a, const struct val *v, const struct kube_type *type)
{
    uint8_t stack[STACK_BYTES] SCRATCH;
    struct bytes heap = {0};
    struct sink sink = {stack, stack, stack + sizeof(stack), &heap};
    write_value(&sink, v, type);
    size_t len = (size_t)(sink.at - sink.start);
    const char *text = str_of_slice(a, slice_of(sink.start, len));
    bytes_deinit(&heap);
    return slice_of(text, len);
}

char *kube_json_text(struct arena *a, const struct val *v)
{
    return (char *)kube_json_encode(a, v, &kube_scalar_types[KUBE_RAW]).data;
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
