/* fields.c - reading and writing header fields. */
#include "api/http/fields.h"

#include <ctype.h>
#include <strings.h>

#include "base/short_text.h"

#include "base/assert.h"

bool http_fields_next(struct slice *fields, struct http_field *out)
{
    if (fields->len == 0) {
        return false;
    }
    out->name = (const char *)fields->data;
    size_t n = strlen(out->name) + 1;
    if (n >= fields->len) {
        return false;
    }
    out->value = out->name + n;
    n += strlen(out->value) + 1;
    *fields = slice_of(fields->data + n, fields->len - n);
    return true;
}

const char *http_fields_get(struct slice fields, const char *name)
{
    for (struct http_field field; http_fields_next(&fields, &field);) {
        if (strcasecmp(field.name, name) == 0) {
            return field.value;
        }
    }
    return "";
}

void http_fields_add(struct bytes *fields, struct slice name, struct slice value)
{
    uint8_t *to = bytes_reserve(fields, name.len + value.len + 2);
    fields->len += name.len + value.len + 2;
    to[name.len] = to[name.len + 1 + value.len] = '\0';
    short_text_copy(to, name);
    short_text_copy(to + name.len + 1, value);
}

static struct slice trimmed(const char *start, const char *end)
{
    while (start < end && isblank((unsigned char)start[0])) {
        start++;
    }
    while (start < end && isblank((unsigned char)end[-1])) {
        end--;
    }
    return slice_of(start, (size_t)(end - start));
}

void http_fields_add_lines(struct bytes *fields, const char *lines)
{
    while (lines != NULL && *lines != '\0') {
        const char *end = lines + strcspn(lines, "\r\n");
        const char *colon = memchr(lines, ':', (size_t)(end - lines));
        if (colon != NULL && colon != lines) {
            size_t at = fields->len;
            http_fields_add(fields, trimmed(lines, colon), trimmed(colon + 1, end));
            for (; fields->data[at] != '\0'; at++) {
                fields->data[at] = (uint8_t)tolower(fields->data[at]);
            }
        }
        lines = end + strspn(end, "\r\n");
    }
}

void http_lines_add(struct bytes *lines, const char *name, const char *value)
{
    size_t at = lines->len;
    bytes_add_str(lines, name);
    bytes_add_str(lines, ": ");
    bytes_add_str(lines, value);
    for (; at < lines->len; at++) {
        if (iscntrl(lines->data[at])) {
            lines->data[at] = ' ';
        }
    }
    bytes_add_str(lines, "\r\n");
}

bool http_list_has(const char *list, const char *token)
{
    size_t len = strlen(token);
    while (*list != '\0') {
        const char *end = strchrnul(list, ',');
        struct slice item = trimmed(list, end);
        if (item.len == len && strncasecmp((const char *)item.data, token, len) == 0) {
            return true;
        }
        list = *end == ',' ? end + 1 : end;
    }
    return false;
}

bool http_field_is_hop_by_hop(const char *name)
{
    static const char *const names[] = {
        "connection",
        "keep-alive",
        "proxy-authenticate",
        "proxy-authorization",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    };
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (tolower((unsigned char)name[0]) == names[i][0] && strcasecmp(name, names[i]) == 0) {
            return true;
        }
    }
    return false;
}
