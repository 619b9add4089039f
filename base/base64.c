/* base64.c - see base64.h. */
#include "base/base64.h"

#include <string.h>

#ifdef __x86_64__
#include <immintrin.h>
#endif

static const char standard[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
static const char url[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static inline void encode_group(const char *alphabet, const uint8_t from[3], uint8_t to[4])
{
    uint32_t v = (uint32_t)from[0] << 16 | (uint32_t)from[1] << 8 | from[2];
    to[0] = (uint8_t)alphabet[v >> 18];
    to[1] = (uint8_t)alphabet[v >> 12 & 63u];
    to[2] = (uint8_t)alphabet[v >> 6 & 63u];
    to[3] = (uint8_t)alphabet[v & 63u];
}

static void encode(const char *alphabet, bool pad, struct slice data, struct bytes *out)
{
    uint8_t *to = bytes_reserve(out, (data.len + 2) / 3 * 4);
    size_t n_left = data.len % 3;
    size_t n_whole = data.len - n_left;
    for (size_t i = 0; i < n_whole; i += 3, to += 4) {
        encode_group(alphabet, data.data + i, to);
    }
    out->len += n_whole / 3 * 4;
    if (n_left > 0) {
        uint8_t last[3] = {data.data[n_whole], n_left > 1 ? data.data[n_whole + 1] : 0};
        encode_group(alphabet, last, to);
        memset(to + n_left + 1, '=', 3 - n_left);
        out->len += pad ? 4 : n_left + 1;
    }
}

void base64_encode(struct slice data, struct bytes *out)
{
    encode(standard, true, data, out);
}

void base64url_encode(struct slice data, struct bytes *out)
{
    encode(url, false, data, out);
}

/* One more than each character's value; 0 for a character that is not in the alphabet. A table
 * spares the branches, which random data would mispredict. */
// clang-format off
#define TEN(first, value) \
    [(first)] = (value), (value) + 1, (value) + 2, (value) + 3, (value) + 4, (value) + 5, \
    (value) + 6, (value) + 7, (value) + 8, (value) + 9
#define LETTERS(first, value) \
    TEN(first, value), TEN((first) + 10, (value) + 10), (value) + 20, (value) + 21, (value) + 22, \
    (value) + 23, (value) + 24, (value) + 25
#define COMMON LETTERS('A', 1), LETTERS('a', 27), TEN('0', 53)
// clang-format on
static const uint8_t standard_values[256] = {COMMON, ['+'] = 63, ['/'] = 64};
static const uint8_t url_values[256] = {COMMON, ['-'] = 63, ['_'] = 64};

#ifdef __x86_64__
#define AVX2 __attribute__((target("avx2")))

AVX2 static inline __m256i in_both_halves(const uint8_t table[16])
{
    return _mm256_broadcastsi128_si256(_mm_loadu_si128((const void *)table));
}

/* As decode_groups, for 32 characters of the standard alphabet at a time. A character's high four
 * bits choose the run of the alphabet that it must be in; '/' moves to row 1, apart from '+'.
 * Each step writes four bytes too many, so the last block is left to the caller. */
AVX2 static size_t decode_blocks(struct slice text, uint8_t *to)
{
    static const uint8_t first[16] = {'/', '/', '+', '0', 'A', 'P', 'a', 'p'};
    static const uint8_t first_value[16] = {63, 63, 62, 52, 0, 15, 26, 41};
    static const uint8_t offset_max[16] = {0, 0, 0, 9, 14, 10, 14, 10};
    static const uint8_t order[16] = {2, 1, 0, 6, 5, 4, 10, 9, 8, 14, 13, 12};
    size_t i = 0;
    for (; text.len - i >= 2 * sizeof(__m256i); i += sizeof(__m256i), to += 24) {
        __m256i c = _mm256_loadu_si256((const void *)(text.data + i));
        __m256i row = _mm256_add_epi8(_mm256_srli_epi16(c, 4) & _mm256_set1_epi8(15),
                                      _mm256_cmpeq_epi8(c, _mm256_set1_epi8('/')));
        __m256i offset = _mm256_sub_epi8(c, _mm256_shuffle_epi8(in_both_halves(first), row));
        __m256i excess =
            _mm256_subs_epu8(offset, _mm256_shuffle_epi8(in_both_halves(offset_max), row));
        if (!_mm256_testz_si256(excess, excess)) {
            break;
        }
        __m256i values =
            _mm256_add_epi8(offset, _mm256_shuffle_epi8(in_both_halves(first_value), row));
        __m256i pairs = _mm256_maddubs_epi16(values, _mm256_set1_epi16(1 << 8 | 64));
        __m256i groups = _mm256_madd_epi16(pairs, _mm256_set1_epi32(1 << 16 | 64 * 64));
        __m256i bytes = _mm256_shuffle_epi8(groups, in_both_halves(order));
        _mm_storeu_si128((void *)to, _mm256_castsi256_si128(bytes));
        _mm_storeu_si128((void *)(to + 12), _mm256_extracti128_si256(bytes, 1));
    }
    return i;
}
#endif

/* Decode groups of four characters for as long as all are in the alphabet. Returns their length. */
static size_t decode_groups(const uint8_t *values, struct slice text, uint8_t *to)
{
    size_t i = 0;
#ifdef __x86_64__
    if (values == standard_values && __builtin_cpu_supports("avx2")) {
        i = decode_blocks(text, to);
        to += i / 4 * 3;
    }
#endif
    for (; text.len - i >= 4; i += 4, to += 3) {
        const uint8_t *from = text.data + i;
        uint32_t a = values[from[0]] - 1u, b = values[from[1]] - 1u;
        uint32_t c = values[from[2]] - 1u, d = values[from[3]] - 1u;
        if ((a | b | c | d) > 63u) {
            break;
        }
        to[0] = (uint8_t)(a << 2 | b >> 4);
        to[1] = (uint8_t)(b << 4 | c >> 2);
        to[2] = (uint8_t)(c << 6 | d);
    }
    return i;
}

enum form { PADDED, UNPADDED, STRICT };

/* Decodes whole groups quickly, and the rest one character at a time: each adds six bits to `bits`,
 * and a byte is written whenever eight have gathered. */
static enum err decode(const uint8_t *values, enum form form, struct slice text, struct bytes *out)
{
    uint8_t *to = bytes_reserve(out, text.len / 4 * 3 + 2);
    size_t n_done = decode_groups(values, text, to);
    to += n_done / 4 * 3;
    uint32_t bits = 0;
    unsigned n_bits = 0;
    size_t n_pads = 0;
    for (size_t i = n_done; i < text.len; i++) {
        uint8_t c = text.data[i];
        int v = values[c] - 1;
        if (v >= 0 && n_pads == 0) {
            bits = bits << 6 | (uint32_t)v;
            n_bits += 6;
        } else if (c == '=') {
            n_pads++;
        } else if (form == STRICT || (c != '\n' && c != '\r')) {
            return ERR_INVALID;
        }
        if (n_bits >= 8) {
            n_bits -= 8;
            *to++ = (uint8_t)(bits >> n_bits);
        }
    }
    if (n_bits == 6 || n_pads != (form == PADDED ? n_bits / 2 : 0) ||
        (form == STRICT && (bits & ((1u << n_bits) - 1u)) != 0)) {
        return ERR_INVALID;
    }
    out->len = (size_t)(to - out->data);
    return OK;
}

enum err base64_decode(struct slice text, struct bytes *out)
{
    return decode(standard_values, PADDED, text, out);
}

enum err base64url_decode(struct slice text, struct bytes *out)
{
    return decode(url_values, STRICT, text, out);
}

enum err base64_decode_any(struct slice text, struct bytes *out)
{
    bool is_url = text.len > 0 && (memchr(text.data, '-', text.len) != NULL ||
                                   memchr(text.data, '_', text.len) != NULL);
    return decode(is_url ? url_values : standard_values, text.len % 4 == 0 ? PADDED : UNPADDED,
                  text, out);
}
