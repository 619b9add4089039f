/* fields.h - the header fields of a message.
 *
 * What        Received fields are one slice of NUL-terminated strings: name, value, name, value.
 *             Names keep their case and may repeat. Fields to send are "Name: value\r\n" lines.
 * Callers     handlers, api/fetch and its users.
 * Thread      any.
 */
#ifndef API_HTTP_FIELDS_H
#define API_HTTP_FIELDS_H

#include "base/slice.h"

struct http_field {
    const char *name;
    const char *value;
};

/* Take the first field off *fields. Returns false when there is none. */
bool http_fields_next(struct slice *fields, struct http_field *out);
/* The first value of a field, whose name may be in either case; "" when absent. */
const char *http_fields_get(struct slice fields, const char *name);
/* Append one field. Neither part may hold a NUL. */
void http_fields_add(struct bytes *fields, struct slice name, struct slice value);
/* Append the fields of "Name: value\r\n" lines, with names in lower case. Accepts NULL. */
void http_fields_add_lines(struct bytes *fields, const char *lines);
/* Append a "Name: value\r\n" line. Control characters in the value become spaces. */
void http_lines_add(struct bytes *lines, const char *name, const char *value);

/* Whether a comma-separated list holds `token`, in either case. */
bool http_list_has(const char *list, const char *token);
/* Whether the field concerns one HTTP/1.1 connection only (RFC 9110 7.6.1). */
bool http_field_is_hop_by_hop(const char *name);

#endif
