/* yaml_scalar.h - what an unquoted YAML scalar means.
 *
 * What        doc_resolve of base/yaml_tree.h, with a value as its result. It is in yaml_read.c.
 * Callers     yaml_write.c to learn which strings need quotes, and the readers of files of flags.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_YAML_SCALAR_H
#define API_KUBE_OBJECT_YAML_SCALAR_H

#include "api/kube/object/val.h"

/* A null, boolean or number, which may be infinite or NaN. NULL when `text` is a string. */
struct val *kube_yaml_resolve(struct arena *a, const char *text);

#endif
