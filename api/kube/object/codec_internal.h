/* codec_internal.h - what the files of the JSON and protobuf codecs share.
 *
 * What        Searching eight bytes at a time, appending without a call, and walking a tree in the
 *             order of the wire.
 * Callers     json_*.c, protobuf_*.c, yaml_*.c, normalize.c, scan.c.
 * Thread      any; the functions keep no state.
 */
#ifndef API_KUBE_OBJECT_CODEC_INTERNAL_H
#define API_KUBE_OBJECT_CODEC_INTERNAL_H

#include <endian.h>

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

#define WORD_BYTES 8
#define WORD_ONES UINT64_C(0x0101010101010101)
#define WORD_HIGH_BITS UINT64_C(0x8080808080808080)

static inline uint64_t word_load(const uint8_t *at)
{
    uint64_t word;
    memcpy(&word, at, sizeof(word));
    return le64toh(word);
}

/* These two set the high bit of each byte in the result whose byte in `word` is below `limit`, or
 * equals `byte`. Only the lowest mark is reliable, because a borrow can mark higher bytes
 * falsely. */
static inline uint64_t word_below(uint64_t word, uint8_t limit)
{
    return (word - WORD_ONES * limit) & ~word & WORD_HIGH_BITS;
}

static inline uint64_t word_equal(uint64_t word, uint8_t byte)
{
    return word_below(word ^ (WORD_ONES * byte), 1);
}

/* Marks the bytes that are not plain ASCII inside a JSON string. */
static inline uint64_t word_special(uint64_t word)
{
    return word_equal(word, '"') | word_equal(word, '\\') | word_below(word, ' ') |
           (word & WORD_HIGH_BITS);
}

static inline size_t word_first_mark(uint64_t marks)
{
    return (size_t)__builtin_ctzll(marks) / 8;
}

/* bytes_reserve for n > 0, with the common case inline. */
static inline uint8_t *codec_room(struct bytes *out, size_t n)
{
    bool has_room = !STRICT_BUILD && out->cap - out->len >= n && out->data != NULL;
    return has_room ? out->data + out->len : bytes_reserve(out, n);
}

static inline void codec_put(struct bytes *out, char c)
{
    *codec_room(out, 1) = (uint8_t)c;
    out->len++;
}

/* Returns the position after the closing quote of the JSON string that starts at `at`, or NULL if
 * it has none. Sets *escaped if the string holds an escape. */
static inline const uint8_t *codec_string_end(const uint8_t *at, const uint8_t *end, bool *escaped)
{
    at++;
    while (at < end) {
        if (end - at >= WORD_BYTES) {
            uint64_t word = word_load(at);
            uint64_t marks = word_equal(word, '"') | word_equal(word, '\\');
            if (marks == 0) {
                at += WORD_BYTES;
                continue;
            }
            at += word_first_mark(marks);
        }
        uint8_t c = *at++;
        if (c == '"') {
            return at;
        }
        if (c == '\\' && at < end) {
            *escaped = true;
            at++;
        }
    }
    return NULL;
}

/* Append the content of a string from `at` on, and return where that stops: at the closing quote,
 * at `end`, or at what only the parser handles, which is a surrogate or anything invalid. */
const uint8_t *codec_unescape(struct bytes *out, const uint8_t *at, const uint8_t *end);

/* Skip white space, commas and colons. */
static inline const uint8_t *codec_skip_separators(const uint8_t *at, const uint8_t *end)
{
    while (at < end && (*at <= ' ' || *at == ',' || *at == ':')) {
        at++;
    }
    return at;
}

/* A quick test of whether `v` could be a zero value. It is false for most values, which saves
 * calling codec_is_zero with their field. */
static inline bool codec_may_be_zero(const struct val *v)
{
    return v->type < VAL_STRING || v->len == 0 || (v->len == 1 && v->type == VAL_STRING);
}

/* Does the field's value mean the same as its absence? */
bool codec_is_zero(const struct val *v, const struct kube_field *field);
/* Whether encoders omit this value, unless its field is one that is always printed. Empty lists and
 * maps are omitted too, because upstream stores protobuf, where they are the same as absent
 * ones. */
bool codec_is_omitted(const struct val *v, const struct kube_field *field);
/* The first member of `map` in the order of keys. If that took sorting, the members are copies in
 * *copies, which the caller frees. */
const struct val *codec_sorted(const struct val *map, struct val **copies);

#endif
