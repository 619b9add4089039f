/* json_read.c - the JSON parser.
 *
 * The text is copied into the arena once, with NULs behind it, so no step checks for the end.
 * A string stays in that copy: its closing quote becomes its NUL. Only a string with escapes or
 * invalid UTF-8 is decoded into memory of its own.
 */
#include "api/kube/object/json.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/json_part.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/scan.h"
#include "base/scratch.h"
#include "base/utf8.h"

#define VALUES_PER_BLOCK 16u
#define PADDING_BYTES 16u /* NULs behind the text; one step of skip_ascii */
#define BLOCK_BYTES ((size_t)32)
#define GATHER_HIGH_BITS UINT64_C(0x0002040810204081) /* moves them into the top byte */
#define REPLACEMENT_CHARACTER 0xFFFDu

struct parser {
    struct arena *arena;
    uint8_t *at, *end;
    struct val *spare, *spare_end; /* values that are not in use yet */
    size_t values_left;
    unsigned depth_left;
    struct bytes scratch;
    const char *error;
};

static bool unexpected(struct parser *p, const char *context)
{
    uint8_t c = *p->at;
    if (p->at >= p->end) {
        p->error = "unexpected end of JSON input";
        return false;
    }
    bytes_reset(&p->scratch);
    utf8_add(&p->scratch, c);
    const char *quoted = c == '"'    ? "'\"'"
                         : c == '\'' ? "'\\''"
                                     : str_quote_slice(p->arena, bytes_slice(&p->scratch));
    p->error = str_printf(p->arena, "invalid character '%.*s' %s", (int)strlen(quoted) - 2,
                          quoted + 1, context);
    return false;
}

/* The next byte that is not white space. */
static inline uint8_t peek(struct parser *p)
{
    uint8_t *at = p->at;
    while (*at <= ' ' && (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r')) {
        at++;
    }
    p->at = at;
    return *at;
}

static inline struct val *new_value(struct parser *p)
{
    if (p->spare == p->spare_end) {
        p->spare = xarena_alloc(p->arena, VALUES_PER_BLOCK * sizeof(struct val));
        p->spare_end = p->spare + VALUES_PER_BLOCK;
    }
    return memset(p->spare++, 0, sizeof(struct val));
}

#ifdef __SSE2__
static inline unsigned special_bits(const uint8_t *at)
{
    __m128i bytes = _mm_loadu_si128((const void *)at);
    __m128i marks = _mm_or_si128(_mm_cmpeq_epi8(bytes, _mm_set1_epi8('"')),
                                 _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\')));
    marks = _mm_or_si128(marks, _mm_cmplt_epi8(bytes, _mm_set1_epi8(' '))); /* signed */
    return (unsigned)_mm_movemask_epi8(marks);
}
#endif

/* The first quote, backslash, control character or byte that is not ASCII. */
static inline uint8_t *skip_ascii(uint8_t *at)
{
#ifdef __SSE2__
    for (;; at += sizeof(__m128i)) {
        unsigned found = special_bits(at);
        if (found != 0) {
            return at + __builtin_ctz(found);
        }
    }
#else
    for (;; at += WORD_BYTES) {
        uint64_t marks = word_special(word_load(at));
        if (marks != 0) {
            return at + word_first_mark(marks);
        }
    }
#endif
}

/* The first quote, backslash, control character or invalid byte. */
static uint8_t *skip_plain(uint8_t *at)
{
    for (;;) {
        at = skip_ascii(at);
        uint32_t code;
        size_t len = *at < 0x80 ? 0 : utf8_first(slice_of(at, 4), &code);
        if (len == 0) {
            return at;
        }
        at += len;
    }
}

/* Read up to four hexadecimal digits and return how many there are. */
static size_t read_hex(const uint8_t *at, uint32_t *code)
{
    size_t n = 0;
    for (*code = 0; n < 4 && isxdigit(at[n]); n++) {
        *code = *code * 16 + (at[n] & 15u) + (at[n] > '9' ? 9u : 0u);
    }
    return n;
}

/* What a backslash and one more character stand for. */
static const uint8_t short_escapes[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                           ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};

/* Bit i is set if skip_ascii would stop at block[i]. Behind the first, some others may be too. */
static inline uint32_t find_special(const uint8_t *block)
{
#ifdef __SSE2__
    return special_bits(block) | special_bits(block + sizeof(__m128i)) << sizeof(__m128i);
#else
    uint32_t found = 0;
    for (unsigned i = 0; i < BLOCK_BYTES; i += WORD_BYTES) {
        found |= (uint32_t)(word_special(word_load(block + i)) * GATHER_HIGH_BITS >> 56) << i;
    }
    return found;
#endif
}

/* Append the ASCII and the short escapes at the front of a block, and return their length.
 * Each copy has a fixed size, so a second block must be readable behind this one. */
static inline size_t unescape_block(struct bytes *out, const uint8_t *block)
{
    uint8_t *to = memcpy(codec_room(out, 2 * BLOCK_BYTES + 1), block, BLOCK_BYTES);
    size_t len = BLOCK_BYTES;
    size_t n_escapes = 0;
    for (uint32_t marks = find_special(block); marks != 0; n_escapes++) {
        unsigned i = (unsigned)__builtin_ctz(marks);
        uint8_t plain = short_escapes[block[i + 1]];
        if (block[i] != '\\' || plain == 0) {
            len = i;
            break;
        }
        to[i - n_escapes] = plain;
        memcpy(to + i - n_escapes + 1, block + i + 2, BLOCK_BYTES);
        marks &= ~(3u << i);
        len += i == BLOCK_BYTES - 1;
    }
    out->len += len - n_escapes;
    return len;
}

/* Append one ASCII character or escape, and return its length; 0 where codec_unescape stops. */
static size_t unescape_one(struct bytes *out, struct slice text)
{
    const uint8_t *at = text.data;
    uint32_t code = *at;
    size_t len = 0;
    if (*at != '\\') {
        len = *at >= ' ' && *at != '"';
    } else if (text.len >= 6 && at[1] == 'u') {
        len = read_hex(at + 2, &code) == 4 && (code & 0xF800) != 0xD800 ? 6 : 0;
    } else if (text.len >= 2 && short_escapes[at[1]] != 0) {
        code = short_escapes[at[1]];
        len = 2;
    }
    if (len > 0 && code < 0x80) {
        codec_put(out, (char)code);
    } else if (len > 0) {
        utf8_add(out, code);
    }
    return len;
}

/* Append the valid characters at the front of `text` that are not ASCII, and return their length. */
static size_t copy_multibyte(struct bytes *out, struct slice text)
{
    size_t n = 0;
    for (size_t len = 1; len > 0 && n < text.len && text.data[n] >= 0x80; n += len) {
        uint32_t code;
        len = utf8_first(slice_of(text.data + n, text.len - n), &code);
    }
    bytes_add(out, text.data, n);
    return n;
}

const uint8_t *codec_unescape(struct bytes *out, const uint8_t *at, const uint8_t *end)
{
    for (size_t len = 1; len > 0 && at < end; at += len) {
        struct slice rest = slice_of(at, (size_t)(end - at));
        if (*at >= 0x80) {
            len = copy_multibyte(out, rest);
        } else {
            len = rest.len > 2 * BLOCK_BYTES ? unescape_block(out, at) : 0;
            len = len > 0 ? len : unescape_one(out, rest);
        }
    }
    return at;
}

/* `p->at` is behind a backslash at which codec_unescape has stopped. */
static bool parse_escape(struct parser *p, uint32_t *code)
{
    if (*p->at != 'u') {
        return unexpected(p, "in string escape code");
    }
    size_t digits = read_hex(p->at + 1, code);
    p->at += 1 + digits;
    if (digits < 4) {
        return unexpected(p, "in \\u hexadecimal character escape");
    }
    uint32_t low = 0;
    if ((*code & 0xFC00) == 0xD800 && p->at[0] == '\\' && p->at[1] == 'u' &&
        read_hex(p->at + 2, &low) == 4 && (low & 0xFC00) == 0xDC00) {
        *code = 0x10000 + ((*code & 0x3FF) << 10) + (low & 0x3FF);
        p->at += 6;
    } else if ((*code & 0xF800) == 0xD800) {
        *code = REPLACEMENT_CHARACTER; /* half of a surrogate pair */
    }
    return true;
}

static bool decode_string(struct parser *p, const char **string, uint32_t *len)
{
    bytes_reset(&p->scratch);
    for (;;) {
        p->at += codec_unescape(&p->scratch, p->at, p->end) - p->at;
        if (*p->at < ' ') {
            return unexpected(p, "in string literal");
        }
        uint8_t c = *p->at++;
        if (c == '"') {
            *string = val_text_copy(p->arena, bytes_slice(&p->scratch));
            *len = (uint32_t)p->scratch.len;
            return true;
        }
        uint32_t code = REPLACEMENT_CHARACTER;
        if (c == '\\' && !parse_escape(p, &code)) {
            return false;
        }
        utf8_add(&p->scratch, code);
    }
}

static inline bool parse_string(struct parser *p, const char **string, uint32_t *len)
{
    uint8_t *start = ++p->at;
    uint8_t *end = skip_ascii(start);
    end = *end < 0x80 ? end : skip_plain(end);
    if (*end != '"') {
        return decode_string(p, string, len);
    }
    *end = '\0';
    *string = (const char *)start;
    *len = (uint32_t)(end - start);
    p->at = end + 1;
    return true;
}

static bool skip_digits(struct parser *p, const char *context)
{
    const uint8_t *start = p->at;
    while (*p->at >= '0' && *p->at <= '9') {
        p->at++;
    }
    return p->at > start || unexpected(p, context);
}

static bool to_integer(const uint8_t *at, const uint8_t *end, int64_t *out)
{
    int sign = *at == '-' ? -1 : 1;
    for (at += sign < 0; at < end; at++) {
        if (__builtin_mul_overflow(*out, 10, out) ||
            __builtin_add_overflow(*out, sign * (*at - '0'), out)) {
            return false;
        }
    }
    return true;
}

__attribute__((noinline)) static bool parse_number(struct parser *p, struct val *v)
{
    const uint8_t *start = p->at;
    p->at += *start == '-';
    if (*p->at == '0') {
        p->at++;
    } else if (!skip_digits(p, *start == '-' ? "in numeric literal"
                                             : "looking for beginning of value")) {
        return false;
    }
    const uint8_t *whole_end = p->at;
    if (*p->at == '.') {
        p->at++;
        if (!skip_digits(p, "after decimal point in numeric literal")) {
            return false;
        }
    }
    if (*p->at == 'e' || *p->at == 'E') {
        p->at += p->at[1] == '+' || p->at[1] == '-' ? 2 : 1;
        if (!skip_digits(p, "in exponent of numeric literal")) {
            return false;
        }
    }
    v->type = VAL_INT;
    if (p->at == whole_end && to_integer(start, whole_end, &v->integer)) {
        return true;
    }
    v->type = VAL_DOUBLE;
    v->real = strtod((const char *)start, NULL);
    if (!isfinite(v->real)) {
        p->error =
            str_printf(p->arena, "json: cannot unmarshal number %.*s into Go value of type float64",
                       (int)(p->at - start), (const char *)start);
    }
    return p->error == NULL;
}

__attribute__((noinline)) static bool parse_word(struct parser *p, const char *word)
{
    for (const char *c = word; *c != '\0'; c++, p->at++) {
        if (*p->at != (uint8_t)*c) {
            return unexpected(p, str_printf(p->arena, "in literal %s (expecting '%c')", word, *c));
        }
    }
    return true;
}

__attribute__((noinline)) static bool parse_key(struct parser *p, struct val *member)
{
    if (peek(p) != '"') {
        return unexpected(p, "looking for beginning of object key string");
    }
    const char *key;
    uint32_t len;
    if (!parse_string(p, &key, &len)) {
        return false;
    }
    if (len > VAL_KEY_BYTES_MAX) {
        p->error = "an object key is too long";
        return false;
    }
    val_borrow_key(member, key, len);
    if (peek(p) != ':') {
        return unexpected(p, "after object key");
    }
    p->at++;
    return true;
}

static bool parse_other(struct parser *p, struct val *v);

static inline bool parse_value(struct parser *p, struct val *v)
{
    if (peek(p) != '"') {
        return parse_other(p, v);
    }
    v->type = VAL_STRING;
    return parse_string(p, &v->string, &v->len);
}

/* A member as servers write it: no space and no escape in its key. It takes the key, and also the
 * value if that is a plain string or {}. Whatever is missing afterwards is for the general code. */
static inline uint8_t *take_usual_member(uint8_t *at, struct val *member, bool may_nest)
{
    if (*at != '"') {
        return at;
    }
    uint8_t *end = skip_ascii(at + 1);
    size_t len = (size_t)(end - at - 1);
    if (end[0] != '"' || end[1] != ':' || len > VAL_KEY_BYTES_MAX) {
        return at;
    }
    uint8_t *value = end + 2;
    uint8_t *value_end = *value == '"' ? skip_ascii(value + 1) : NULL;
    *end = '\0';
    val_borrow_key(member, (const char *)at + 1, len);
    if (value_end != NULL && *value_end == '"') {
        member->type = VAL_STRING;
        member->string = (const char *)value + 1;
        member->len = (uint32_t)(value_end - value - 1);
        *value_end = '\0';
        return value_end + 1;
    }
    if (value[0] == '{' && value[1] == '}' && may_nest) {
        member->type = VAL_MAP;
        return value + 2;
    }
    return value;
}

static bool parse_children(struct parser *p, struct val *parent, enum val_type type, uint8_t close)
{
    if (p->depth_left == 0) {
        return unexpected(p, str_printf(p->arena, "exceeded max depth of %u", KUBE_DEPTH_MAX));
    }
    p->depth_left--;
    p->at++;
    parent->type = type;
    for (struct val **link = &parent->first; peek(p) != close; link = &(*link)->next) {
        if (parent->len > 0 && *p->at != ',') {
            return unexpected(p, type == VAL_MAP ? "after object key:value pair"
                                                 : "after array element");
        }
        p->at += parent->len > 0;
        if (--p->values_left == 0) {
            p->error =
                str_printf(p->arena, "the document has more than %u values", KUBE_VALUES_MAX);
            return false;
        }
        struct val *child = new_value(p);
        if (type == VAL_MAP) {
            p->at = take_usual_member(p->at, child, p->depth_left > 0);
        }
        if (child->type == VAL_NULL &&
            ((type == VAL_MAP && child->key == NULL && !parse_key(p, child)) ||
             !parse_value(p, child))) {
            return false;
        }
        *link = parent->last = child;
        parent->len++;
    }
    p->at++;
    p->depth_left++;
    return true;
}

static bool parse_other(struct parser *p, struct val *v)
{
    switch (*p->at) {
    case '{':
        return parse_children(p, v, VAL_MAP, '}');
    case '[':
        return parse_children(p, v, VAL_LIST, ']');
    case 't':
    case 'f':
        v->type = VAL_BOOL;
        v->boolean = *p->at == 't';
        return parse_word(p, v->boolean ? "true" : "false");
    case 'n':
        return parse_word(p, "null");
    default:
        return parse_number(p, v);
    }
}

/* Fills `below` with the rest of the paths that lead through `member`. True if one ends there. */
static bool follow_paths(const char *const *paths, const struct val *member, const char **below)
{
    bool ends = false;
    size_t n = 0;
    for (; *paths != NULL; paths++) {
        const char *path = *paths;
        if (path[0] != member->key[0] || strncmp(path, member->key, member->key_len) != 0) {
            continue;
        }
        ends = ends || path[member->key_len] == '\0';
        if (path[member->key_len] == '.') {
            ASSERT(n < JSON_PART_PATHS_MAX);
            below[n++] = path + member->key_len + 1;
        }
    }
    below[n] = NULL;
    return ends;
}

static bool skip_value(struct parser *p)
{
    (void)peek(p);
    size_t len = kube_scan_value(slice_of(p->at, (size_t)(p->end - p->at))).len;
    p->at += len;
    return len > 0;
}

static bool parse_part(struct parser *p, struct val *v, struct json_part part)
{
    if (peek(p) != '{') {
        return parse_value(p, v);
    }
    v->type = VAL_MAP;
    p->at++;
    for (bool first = true; peek(p) != '}'; first = false) {
        struct val member = {0};
        if ((!first && *p->at++ != ',') || !parse_key(p, &member)) {
            return false;
        }
        const char *below[JSON_PART_PATHS_MAX + 1] SCRATCH;
        bool named = follow_paths(part.paths, &member, below);
        bool enters = !named && below[0] != NULL;
        bool kept = enters || named == (part.kind == PART_ONLY);
        if (enters ? !parse_part(p, &member, (struct json_part){part.kind, below})
                   : !(kept ? parse_value(p, &member) : skip_value(p))) {
            return false;
        }
        if (kept) {
            val_push(v, memcpy(new_value(p), &member, sizeof(member)));
        }
    }
    p->at++;
    return true;
}

/* `part` may be NULL. */
static struct val *parse(struct parser *p, struct slice text, const struct json_part *part)
{
    p->at = xarena_alloc(p->arena, text.len + PADDING_BYTES);
    p->end = p->at + text.len;
    if (text.len > 0) {
        memcpy(p->at, text.data, text.len);
    }
    memset(p->end, 0, PADDING_BYTES);
    struct val *root = val_new(p->arena, VAL_NULL);
    bool ok = part != NULL ? parse_part(p, root, *part) : parse_value(p, root);
    if (ok && (peek(p) != '\0' || p->at < p->end)) {
        ok = unexpected(p, "after top-level value");
    }
    bytes_deinit(&p->scratch);
    return ok ? root : NULL;
}

struct val *kube_json_parse(struct arena *a, struct slice text, const char **error)
{
    struct val *v = kube_json_parse_body(a, text, error);
    if (v != NULL) {
        (void)!kube_normalize(a, v, NULL, NULL); /* it cannot fail without a type */
    }
    return v;
}

struct val *kube_json_parse_body(struct arena *a, struct slice text, const char **error)
{
    struct parser p = {.arena = a, .values_left = KUBE_VALUES_MAX, .depth_left = KUBE_DEPTH_MAX};
    struct val *v = parse(&p, text, NULL);
    if (v == NULL && error != NULL) {
        *error = p.error;
    }
    return v;
}

struct val *kube_json_parse_stored(struct arena *a, struct slice text, const struct kube_type *type)
{
    struct parser p = {.arena = a, .values_left = SIZE_MAX, .depth_left = KUBE_STORED_DEPTH_MAX};
    struct val *v = parse(&p, text, NULL);
    kube_drop_zeros(v, type);
    return v;
}

struct val *kube_json_parse_part(struct arena *a, struct slice text, const struct kube_type *type,
                                 struct json_part part)
{
    struct parser p = {.arena = a, .values_left = SIZE_MAX, .depth_left = KUBE_STORED_DEPTH_MAX};
    struct val *v = parse(&p, text, &part);
    kube_drop_zeros(v, type);
    return v;
}
