/* limits.h - the bounds of the decoders.
 *
 * What        Input past a bound is refused with a message that names the bound.
 * Callers     the JSON, YAML and protobuf codecs; code that makes trees deeper or larger.
 * Thread      constants.
 */
#ifndef API_KUBE_OBJECT_LIMITS_H
#define API_KUBE_OBJECT_LIMITS_H

/* The deepest nesting of lists and maps. Upstream allows 10,000, but here trees are walked
 * recursively on a task's stack. */
#define KUBE_DEPTH_MAX 200u
/* The most values in one document. Each takes 40 bytes of memory. */
#define KUBE_VALUES_MAX 500000u
/* The server wraps objects (managedFields, lists, reviews) and adds defaults. Its own JSON is
 * therefore read with this depth and without a bound on the number of values. */
#define KUBE_STORED_DEPTH_MAX (2u * KUBE_DEPTH_MAX)
/* The most bytes of keys and strings that the aliases of one YAML document may repeat. */
#define KUBE_ALIAS_BYTES_MAX (3u << 20)
/* Unknown and duplicate fields that one request reports, as upstream; the rest is dropped. */
#define KUBE_FINDINGS_MAX 100u
/* Levels that JSON and YAML output is indented by. Deeper values get no more spaces. */
#define KUBE_INDENT_MAX 48u

#endif
