/* hash.c - CRC-32C in two ways, and XXH3 from its library.
 *
 * A CRC is linear: the CRC of a xor b is the xor of both CRCs. Two things follow. A table of 256
 * values is made by the compiler from the eight values of the single bits. And several parts of the
 * input can be worked on side by side, and brought together afterwards: to append n bytes to a part
 * is to multiply its remainder by x^(8n), which is one carry-less multiplication.
 *
 * Portable    Slicing by 8: table k answers for a byte that k more bytes follow.
 * SSE4.2      The crc32 instruction and the carry-less multiplier are separate units, so each takes
 *             a part of every step. Four vectors have the same remainder as all the input so far.
 *             A step multiplies them by x^(8 * STEP_BYTES), and adds its own last 64 bytes to them.
 *             Its first bytes go through crc32, whose result is added to the bytes that follow.
 */
#include "base/hash.h"

#include <stdbool.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/hash_avx2.h"

#define XXH3_SCALAR_BYTES_MAX 240u /* longer input is hashed with vectors */

#define BIT(i, n, v) (((i) >> (n)) & 1u ? (v##u) : 0u)
#define BYTE(i, b0, b1, b2, b3, b4, b5, b6, b7)                                                    \
    (BIT(i, 0, b0) ^ BIT(i, 1, b1) ^ BIT(i, 2, b2) ^ BIT(i, 3, b3) ^ BIT(i, 4, b4) ^               \
     BIT(i, 5, b5) ^ BIT(i, 6, b6) ^ BIT(i, 7, b7))
#define ROW4(i, ...)                                                                               \
    BYTE(i, __VA_ARGS__), BYTE((i) + 1u, __VA_ARGS__), BYTE((i) + 2u, __VA_ARGS__),                \
        BYTE((i) + 3u, __VA_ARGS__)
#define ROW16(i, ...)                                                                              \
    ROW4(i, __VA_ARGS__), ROW4((i) + 4u, __VA_ARGS__), ROW4((i) + 8u, __VA_ARGS__),                \
        ROW4((i) + 12u, __VA_ARGS__)
#define ROW64(i, ...)                                                                              \
    ROW16(i, __VA_ARGS__), ROW16((i) + 16u, __VA_ARGS__), ROW16((i) + 32u, __VA_ARGS__),           \
        ROW16((i) + 48u, __VA_ARGS__)
#define TABLE(...)                                                                                 \
    {                                                                                              \
        ROW64(0u, __VA_ARGS__), ROW64(64u, __VA_ARGS__), ROW64(128u, __VA_ARGS__),                 \
            ROW64(192u, __VA_ARGS__)                                                               \
    }

/* Row k: the remainders of the bytes 0x01, 0x02, 0x04 ... 0x80 with k zero bytes after them, by the
 * polynomial 0x82F63B78 (Castagnoli's, lowest bit first). */
static const uint32_t tables[8][256] = {
    TABLE(0xF26B8303, 0xE13B70F7, 0xC79A971F, 0x8AD958CF,
          0x105EC76F, 0x20BD8EDE, 0x417B1DBC, 0x82F63B78),
    TABLE(0x13A29877, 0x274530EE, 0x4E8A61DC, 0x9D14C3B8,
          0x3FC5F181, 0x7F8BE302, 0xFF17C604, 0xFBC3FAF9),
    TABLE(0xA541927E, 0x4F6F520D, 0x9EDEA41A, 0x38513EC5,
          0x70A27D8A, 0xE144FB14, 0xC76580D9, 0x8B277743),
    TABLE(0xDD45AAB8, 0xBF672381, 0x7B2231F3, 0xF64463E6,
          0xE964B13D, 0xD725148B, 0xABA65FE7, 0x52A0C93F),
    TABLE(0x38116FAC, 0x7022DF58, 0xE045BEB0, 0xC5670B91,
          0x8F2261D3, 0x1BA8B557, 0x37516AAE, 0x6EA2D55C),
    TABLE(0xEF306B19, 0xDB8CA0C3, 0xB2F53777, 0x6006181F,
          0xC00C303E, 0x85F4168D, 0x0E045BEB, 0x1C08B7D6),
    TABLE(0x68032CC8, 0xD0065990, 0xA5E0C5D1, 0x4E2DFD53,
          0x9C5BFAA6, 0x3D5B83BD, 0x7AB7077A, 0xF56E0EF4),
    TABLE(0x493C7D27, 0x9278FA4E, 0x211D826D, 0x423B04DA,
          0x847609B4, 0x0D006599, 0x1A00CB32, 0x34019664),
};

static uint32_t crc_byte(uint32_t crc, uint8_t byte)
{
    return tables[0][(crc ^ byte) & 0xFFu] ^ (crc >> 8);
}

uint32_t crc32c_portable(uint32_t crc, const void *data, size_t len)
{
    const uint8_t *p = data;
    crc = ~crc;
    for (; len >= 8; len -= 8, p += 8) {
        uint32_t low = crc ^ ((uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 |
                              (uint32_t)p[3] << 24);
        crc = tables[7][low & 0xFFu] ^ tables[6][(low >> 8) & 0xFFu] ^
              tables[5][(low >> 16) & 0xFFu] ^ tables[4][low >> 24] ^ tables[3][p[4]] ^
              tables[2][p[5]] ^ tables[1][p[6]] ^ tables[0][p[7]];
    }
    for (; len > 0; len--, p++) {
        crc = crc_byte(crc, *p);
    }
    return ~crc;
}

#if defined(__x86_64__)
#include <nmmintrin.h>
#include <wmmintrin.h>

#define FAST __attribute__((target("sse4.2,pclmul")))

#define SCALAR_BYTES 48u
#define VECTOR_BYTES 64u
#define STEP_BYTES (SCALAR_BYTES + VECTOR_BYTES)

/* x^(8 * STEP_BYTES + 31) and x^(8 * STEP_BYTES - 33), for the first and the second half of a
 * vector. With the lowest bit first, a product with a 32-bit remainder gains the factor x^33. */
#define FIRST_FACTOR 0x2AD91C30u
#define SECOND_FACTOR 0x47DB8317u

FAST static inline uint64_t load_u64(const uint8_t *p)
{
    uint64_t v;
    memcpy(&v, p, sizeof(v));
    return v;
}

FAST static inline __m128i load_vector(const uint8_t *p)
{
    __m128i v;
    memcpy(&v, p, sizeof(v));
    return v;
}

FAST static inline __m128i add_remainder(__m128i v, uint64_t crc)
{
    return v ^ _mm_cvtsi64_si128((long long)crc);
}

FAST static inline __m128i fold(__m128i v, const uint8_t *next)
{
    const __m128i factors = _mm_set_epi64x(SECOND_FACTOR, FIRST_FACTOR);
    return _mm_clmulepi64_si128(v, factors, 0x00) ^ _mm_clmulepi64_si128(v, factors, 0x11) ^
           load_vector(next);
}

FAST static inline uint64_t crc_vector(uint64_t crc, __m128i v)
{
    return _mm_crc32_u64(_mm_crc32_u64(crc, (uint64_t)v[0]), (uint64_t)v[1]);
}

/* Takes VECTOR_BYTES, and then `n_steps` times STEP_BYTES. */
FAST static inline uint64_t crc_steps(uint64_t crc, const uint8_t *p, size_t n_steps)
{
    __m128i a = add_remainder(load_vector(p), crc);
    __m128i b = load_vector(p + 16);
    __m128i c = load_vector(p + 32);
    __m128i d = load_vector(p + 48);
    for (p += VECTOR_BYTES; n_steps > 0; n_steps--, p += STEP_BYTES) {
        uint64_t scalar = 0;
#pragma GCC unroll 6
        for (size_t i = 0; i < SCALAR_BYTES; i += 8) {
            scalar = _mm_crc32_u64(scalar, load_u64(p + i));
        }
        a = add_remainder(fold(a, p + SCALAR_BYTES), scalar);
        b = fold(b, p + SCALAR_BYTES + 16);
        c = fold(c, p + SCALAR_BYTES + 32);
        d = fold(d, p + SCALAR_BYTES + 48);
    }
    return crc_vector(crc_vector(crc_vector(crc_vector(0, a), b), c), d);
}

FAST static uint32_t crc32c_fast(uint32_t crc, const uint8_t *p, size_t len)
{
    uint64_t r = (uint32_t)~crc;
    if (len >= VECTOR_BYTES + STEP_BYTES) {
        size_t n_steps = (len - VECTOR_BYTES) / STEP_BYTES;
        r = crc_steps(r, p, n_steps);
        p += VECTOR_BYTES + n_steps * STEP_BYTES;
        len -= VECTOR_BYTES + n_steps * STEP_BYTES;
    }
    for (; len >= 8; len -= 8, p += 8) {
        r = _mm_crc32_u64(r, load_u64(p));
    }
    uint32_t tail = (uint32_t)r;
    for (; len > 0; len--, p++) {
        tail = _mm_crc32_u8(tail, *p);
    }
    return ~tail;
}

/* Two loads from what the C runtime found out at start-up. */
static bool has_fast(void)
{
    return __builtin_cpu_supports("sse4.2") && __builtin_cpu_supports("pclmul");
}
#else
static uint32_t crc32c_fast(uint32_t crc, const uint8_t *p, size_t len)
{
    return crc32c_portable(crc, p, len);
}

static bool has_fast(void)
{
    return false;
}
#endif

uint32_t crc32c(uint32_t crc, const void *data, size_t len)
{
    return has_fast() ? crc32c_fast(crc, data, len) : crc32c_portable(crc, data, len);
}

uint64_t hash64(const void *data, size_t len)
{
#if defined(__x86_64__)
    if (len > XXH3_SCALAR_BYTES_MAX && __builtin_cpu_supports("avx2")) {
        return hash64_avx2(data, len);
    }
#endif
    return XXH3_64bits(data, len);
}
