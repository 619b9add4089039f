/* json.c - see json.h. */
#include "base/json.h"

#include <string.h>

#include "base/json_token.h"

/* Go escapes quotes, backslashes and control characters, and <, >, & and the two line separators as
 * well. */
void json_add_string(struct bytes *out, const char *s)
{
    bytes_add_str(out, "\"");
    for (const uint8_t *p = (const uint8_t *)s; *p != 0; p++) {
        if (*p == '"' || *p == '\\') {
            bytes_printf(out, "\\%c", *p);
        } else if (*p == '\n' || *p == '\r' || *p == '\t') {
            bytes_printf(out, "\\%c", *p == '\n' ? 'n' : *p == '\r' ? 'r' : 't');
        } else if (*p < 0x20u || *p == '<' || *p == '>' || *p == '&') {
            bytes_printf(out, "\\u%04x", *p);
        } else if (p[0] == 0xE2u && p[1] == 0x80u && (p[2] == 0xA8u || p[2] == 0xA9u)) {
            bytes_printf(out, "\\u20%02x", p[2] - 0x80u);
            p += 2;
        } else {
            bytes_add(out, p, 1);
        }
    }
    bytes_add_str(out, "\"");
}

/* --- reading ------------------------------------------------------------------------------------------------ */

static void skip_space(struct json *j)
{
    while (j->rest.len > 0 && (*j->rest.data == ' ' || *j->rest.data == '\t' ||
                               *j->rest.data == '\n' || *j->rest.data == '\r')) {
        j->rest = slice_of(j->rest.data + 1, j->rest.len - 1);
    }
}

static void advance(struct json *j, size_t n)
{
    j->rest = slice_of(j->rest.data + n, j->rest.len - n);
}

bool json_take(struct json *j, char c)
{
    skip_space(j);
    if (j->rest.len == 0 || *j->rest.data != (uint8_t)c) {
        return false;
    }
    advance(j, 1);
    return true;
}

bool json_ended(struct json *j)
{
    skip_space(j);
    return j->rest.len == 0;
}

static bool take_word(struct json *j, const char *word)
{
    skip_space(j);
    size_t n = strlen(word);
    if (j->rest.len < n || memcmp(j->rest.data, word, n) != 0) {
        return false;
    }
    advance(j, n);
    return true;
}

enum err json_string(struct json *j, struct bytes *out)
{
    if (!json_take(j, '"')) {
        return ERR_INVALID;
    }
    struct bytes scratch = {0};
    struct json_token t = json_token_string(j->rest, &scratch);
    /* A NUL would end the C string early, and no name or URL holds one. */
    bool valid = t.fault == NULL && memchr(t.text.data, 0, t.text.len) == NULL;
    if (valid) {
        bytes_add(out, t.text.data, t.text.len);
    }
    j->rest = t.rest;
    bytes_deinit(&scratch);
    return valid ? OK : ERR_INVALID;
}

enum err json_u64(struct json *j, uint64_t *out)
{
    skip_space(j);
    size_t n = 0;
    uint64_t v = 0;
    while (n < j->rest.len && j->rest.data[n] >= '0' && j->rest.data[n] <= '9') {
        if (__builtin_mul_overflow(v, 10u, &v) ||
            __builtin_add_overflow(v, (uint64_t)(j->rest.data[n] - '0'), &v)) {
            return ERR_INVALID;
        }
        n++;
    }
    if (n == 0) {
        return ERR_INVALID;
    }
    advance(j, n);
    *out = v;
    return OK;
}

enum err json_bool(struct json *j, bool *out)
{
    *out = take_word(j, "true");
    return *out || take_word(j, "false") ? OK : ERR_INVALID;
}

static enum err skip_field(void *arg, const char *name, struct json *j)
{
    (void)arg;
    (void)name;
    return json_skip(j);
}

static enum err skip_item(void *arg, struct json *j)
{
    (void)arg;
    return json_skip(j);
}

enum err json_skip(struct json *j)
{
    skip_space(j);
    if (j->rest.len == 0) {
        return ERR_INVALID;
    }
    char c = (char)*j->rest.data;
    if (c == '{') {
        return json_object(j, skip_field, NULL);
    }
    if (c == '[') {
        return json_array(j, skip_item, NULL);
    }
    if (c == '"') {
        struct bytes ignored = {0};
        enum err err = json_string(j, &ignored);
        bytes_deinit(&ignored);
        return err;
    }
    if (take_word(j, "true") || take_word(j, "false") || take_word(j, "null")) {
        return OK;
    }
    size_t n = 0;
    while (n < j->rest.len && j->rest.data[n] != 0 &&
           strchr("+-.0123456789eE", j->rest.data[n]) != NULL) {
        n++;
    }
    advance(j, n);
    return n > 0 ? OK : ERR_INVALID;
}

enum err json_object(struct json *j, enum err (*field)(void *arg, const char *name, struct json *j),
                     void *arg)
{
    if (!json_take(j, '{') || j->depth >= JSON_DEPTH_MAX) {
        return ERR_INVALID;
    }
    j->depth++;
    struct bytes name = {0};
    enum err err = OK;
    bool ended = json_take(j, '}');
    while (err == OK && !ended) {
        bytes_reset(&name);
        err = json_string(j, &name);
        if (err == OK && !json_take(j, ':')) {
            err = ERR_INVALID;
        }
        if (err == OK) {
            bytes_add(&name, "", 1);
            err = field(arg, (const char *)name.data, j);
        }
        ended = err == OK && json_take(j, '}');
        if (err == OK && !ended && !json_take(j, ',')) {
            err = ERR_INVALID;
        }
    }
    bytes_deinit(&name);
    j->depth--;
    return err;
}

enum err json_array(struct json *j, enum err (*item)(void *arg, struct json *j), void *arg)
{
    if (take_word(j, "null")) {
        return OK;
    }
    if (!json_take(j, '[') || j->depth >= JSON_DEPTH_MAX) {
        return ERR_INVALID;
    }
    j->depth++;
    enum err err = OK;
    bool ended = json_take(j, ']');
    while (err == OK && !ended) {
        err = item(arg, j);
        ended = err == OK && json_take(j, ']');
        if (err == OK && !ended && !json_take(j, ',')) {
            err = ERR_INVALID;
        }
    }
    j->depth--;
    return err;
}
