/* text_file.c - text as editors and shells save it: byte-order marks, UTF-16, other line ends. */
#include "base/text.h"

#include "base/files.h"
#include "base/utf8.h"

#define REPLACEMENT_CHARACTER 0xfffdu

static uint32_t unit_at(struct slice text, size_t at, bool big_endian)
{
    if (at + 2 > text.len) {
        return REPLACEMENT_CHARACTER;
    }
    return (uint32_t)text.data[at + !big_endian] << 8 | text.data[at + big_endian];
}

static struct slice from_utf16(struct arena *a, struct slice text, bool big_endian)
{
    struct bytes out = {0};
    for (size_t at = 2; at < text.len; at += 2) {
        uint32_t code = unit_at(text, at, big_endian);
        uint32_t low = unit_at(text, at + 2, big_endian);
        if ((code & 0xfc00) == 0xd800 && (low & 0xfc00) == 0xdc00) {
            code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
            at += 2;
        } else if ((code & 0xf800) == 0xd800) {
            code = REPLACEMENT_CHARACTER;
        }
        utf8_add(&out, code);
    }
    size_t len = out.len;
    return slice_of(str_take_bytes(a, &out), len);
}

struct slice str_to_utf8(struct arena *a, struct slice text)
{
    if (text.len >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0) {
        return slice_of(text.data + 3, text.len - 3);
    }
    uint32_t mark = unit_at(text, 0, true);
    return mark == 0xfeff || mark == 0xfffe ? from_utf16(a, text, mark == 0xfeff) : text;
}

static struct slice with_unix_line_ends(struct arena *a, struct slice text)
{
    uint8_t *copy = xarena_alloc(a, text.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] != '\n' || i == 0 || text.data[i - 1] != '\r') {
            copy[len++] = text.data[i] == '\r' ? '\n' : text.data[i];
        }
    }
    copy[len] = '\0';
    return slice_of(copy, len);
}

enum err str_read_file(struct arena *a, const char *path, struct slice *out, struct err_ctx *ec)
{
    struct bytes content = {0};
    enum err e = file_read_into(path, TEXT_FILE_BYTES_MAX, true, &content, ec);
    if (e == OK) {
        *out = with_unix_line_ends(a, str_to_utf8(a, bytes_slice(&content)));
    }
    bytes_deinit(&content);
    return e;
}
