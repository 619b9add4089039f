/* yaml.h - YAML 1.1 to and from the tree.
 *
 * What        The conversions of sigs.k8s.io/yaml: `yes` and `off` are booleans, 0644 is octal,
 *             keys become strings, aliases and `<<` are expanded. JSON is YAML too.
 *             Input is UTF-8 or UTF-16, with or without a byte-order mark.
 * Callers     request bodies, replies, configuration files.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_YAML_H
#define API_KUBE_OBJECT_YAML_H

#include "api/kube/object/val.h"

/* The first document, within the bounds of limits.h; an empty text gives a null. Of equal keys
 * the last one counts. Returns NULL on failure and sets *error ("yaml: line 3: ..."). */
struct val *kube_yaml_parse(struct arena *a, struct slice text, const char **error);
/* The same. The list `duplicates` receives `line 4: key "a" already set in map`. */
struct val *kube_yaml_parse_strict(struct arena *a, struct slice text, struct val *duplicates,
                                   const char **error);
/* A list of all documents that are not empty. */
struct val *kube_yaml_parse_all(struct arena *a, struct slice text, const char **error);
/* As kube_yaml_parse_all, with `duplicates` as in kube_yaml_parse_strict. A number or boolean that
 * would be written back with other characters than it has in `text`, such as 1.10, 007 or yes,
 * stays a string. */
struct val *kube_yaml_parse_verbatim(struct arena *a, struct slice text, struct val *duplicates,
                                     const char **error);

/* Appends `v` as one YAML document with sorted keys. To give a reply as YAML, parse its JSON
 * without a type and pass that tree. */
void kube_yaml_write(struct bytes *out, const struct val *v);

#endif
