/* base64.c - see base64.h. */
#include "base/base64.h"

static const char standard[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
static const char url[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static void encode(const char *alphabet, bool pad, struct slice data, struct bytes *out)
{
    uint8_t *to = bytes_reserve(out, (data.len + 2) / 3 * 4);
    for (size_t i = 0; i < data.len; i += 3, to += 4) {
        size_t n = data.len - i < 3 ? data.len - i : 3;
        uint32_t v = (uint32_t)data.data[i] << 16;
        v |= n > 1 ? (uint32_t)data.data[i + 1] << 8 : 0;
        v |= n > 2 ? (uint32_t)data.data[i + 2] : 0;
        to[0] = (uint8_t)alphabet[v >> 18];
        to[1] = (uint8_t)alphabet[v >> 12 & 63u];
        to[2] = (uint8_t)(n > 1 ? alphabet[v >> 6 & 63u] : '=');
        to[3] = (uint8_t)(n > 2 ? alphabet[v & 63u] : '=');
        out->len += pad ? 4 : n + 1;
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

static int value_of(const char *alphabet, char c)
{
    if (c >= 'A' && c <= 'Z') {
        return c - 'A';
    }
    if (c >= 'a' && c <= 'z') {
        return c - 'a' + 26;
    }
    if (c >= '0' && c <= '9') {
        return c - '0' + 52;
    }
    return c == alphabet[62] ? 62 : c == alphabet[63] ? 63 : -1;
}

enum form { PADDED, UNPADDED, STRICT };

/* Bits gather from the left; a byte goes out for each eight. */
static enum err decode(const char *alphabet, enum form form, struct slice text, struct bytes *out)
{
    uint8_t *to = bytes_reserve(out, text.len / 4 * 3 + 2);
    uint32_t bits = 0;
    unsigned n_bits = 0;
    size_t n_pads = 0;
    for (size_t i = 0; i < text.len; i++) {
        char c = (char)text.data[i];
        int v = value_of(alphabet, c);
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
    return decode(standard, PADDED, text, out);
}

enum err base64url_decode(struct slice text, struct bytes *out)
{
    return decode(url, STRICT, text, out);
}

enum err base64_decode_any(struct slice text, struct bytes *out)
{
    bool is_url = text.len > 0 && (memchr(text.data, '-', text.len) != NULL ||
                                   memchr(text.data, '_', text.len) != NULL);
    return decode(is_url ? url : standard, text.len % 4 == 0 ? PADDED : UNPADDED, text, out);
}
