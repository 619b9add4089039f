/* jsonpath.h - the JSONPath dialect of printer columns.
 *
 * What        `.a.b`, `.a\.b`, `['a']`, `[0]`, `[-1]`, `[1:5:2]`, `[0,2]`, `[*]`, `.*`, `..a`, and
 *             filters such as `[?(@.type == "Ready")]`, written without kubectl's braces.
 * Callers     table, custom resources.
 * Thread      any; a parsed path is read only.
 */
#ifndef API_KUBE_OBJECT_JSONPATH_H
#define API_KUBE_OBJECT_JSONPATH_H

#include "api/kube/object/val.h"

#define JSONPATH_STEPS_MAX 64u       /* a longer path is refused */
#define JSONPATH_DEPTH_MAX 128u      /* `..` searches no deeper */
#define JSONPATH_VISITS_MAX 1000000u /* values that one search may visit; then it finds nothing */

struct jsonpath; /* opaque */

/* Returns NULL, or a message for a bad path. The path lives in `a`. */
MUST_CHECK const char *jsonpath_parse(struct arena *a, const char *text,
                                      const struct jsonpath **out);
/* The first value that the path selects, or NULL. */
const struct val *jsonpath_first(const struct jsonpath *path, const struct val *root);

#endif
