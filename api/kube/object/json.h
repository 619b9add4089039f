/* json.h - JSON to and from the tree.
 *
 * What        A parser with the grammar and the error messages of Go's encoding/json, and writers
 *             whose output equals Go's byte for byte.
 * Callers     everything in api/kube and controllers.
 * Thread      the arena's owner.
 * Invariants  A tree shares nothing with the text that it was parsed from. Its strings are valid
 *             UTF-8. A number is VAL_INT if it has neither fraction nor exponent and fits.
 */
#ifndef API_KUBE_OBJECT_JSON_H
#define API_KUBE_OBJECT_JSON_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

/* Parse foreign text within the bounds of limits.h. Of equal keys the last one counts.
 * Returns NULL on failure and sets *error, unless `error` is NULL. */
struct val *kube_json_parse(struct arena *a, struct slice text, const char **error);
/* The same, but equal keys all stay. Pass the tree to kube_normalize, which reports them. */
struct val *kube_json_parse_body(struct arena *a, struct slice text, const char **error);
/* Parse what an API server wrote, with wider bounds. With a built-in `type` the tree is
 * normalized; nothing is checked but the syntax. `type` may be NULL. Returns NULL on failure. */
struct val *kube_json_parse_stored(struct arena *a, struct slice text,
                                   const struct kube_type *type);

/* Append `v` on one line, members in the tree's order. NULL is written as null. */
void kube_json_write(struct bytes *out, const struct val *v);
/* Append `v` as upstream writes it: fields in the order of `type`, always-printed fields added,
 * unknown fields and omitted zero values left out, keys of maps sorted. With a NULL or custom
 * type all keys are sorted and nothing else changes. */
void kube_json_write_typed(struct bytes *out, const struct val *v, const struct kube_type *type);
/* As kube_json_write and kube_json_write_typed, but the text is returned in the arena. It ends with
 * a NUL, which the slice's length does not count. */
char *kube_json_text(struct arena *a, const struct val *v);
struct slice kube_json_encode(struct arena *a, const struct val *v, const struct kube_type *type);

/* Append a quoted string. Invalid UTF-8 becomes U+FFFD. */
void kube_json_write_string(struct bytes *out, struct slice string);
void kube_json_write_int(struct bytes *out, int64_t integer);
/* The shortest text that reads back as `real`, in Go's notation. */
void kube_json_write_double(struct bytes *out, double real);
/* Append valid JSON indented by two spaces, as a value at `depth`, without a final line feed. */
void kube_json_indent(struct bytes *out, struct slice json, unsigned depth);

#endif
