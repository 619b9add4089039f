/* scan.h - parts of a JSON text, found without building a tree.
 *
 * What        For selectors and splicing on stored objects. A result is the JSON text of a value
 *             inside the input, quotes and brackets included; an absent value has length 0.
 * Callers     api/kube/storage, api/kube/read, the protobuf transcoder.
 * Thread      any; the functions keep no state.
 * Invariants  Any input is safe, but syntax is not checked. Keys are compared as they are written,
 *             so a key with an escape is not found.
 */
#ifndef API_KUBE_OBJECT_SCAN_H
#define API_KUBE_OBJECT_SCAN_H

#include "base/text.h"

/* The member `key` of the object at the front of `json`. */
struct slice kube_scan_member(struct slice json, struct slice key);
/* The value at "metadata.labels". It reads no further than the end of that value. */
struct slice kube_scan_path(struct slice json, const char *path);

/* Iteration: `struct slice rest = kube_scan_enter(json); while (kube_scan_next(&rest, ...))`.
 * `key` receives a member's name without its quotes; pass NULL for the elements of a list. */
struct slice kube_scan_enter(struct slice json);
bool kube_scan_next(struct slice *rest, struct slice *key, struct slice *value);
/* The value at the front of `json`. */
struct slice kube_scan_value(struct slice json);

/* The content of a string, the text of a number or boolean, nothing for null. It points into
 * `value`, without a NUL, unless escapes had to be decoded into the arena. */
struct slice kube_scan_text(struct arena *a, struct slice value);

#endif
