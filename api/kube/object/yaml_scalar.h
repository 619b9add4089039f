/* yaml_scalar.h - what an unquoted YAML scalar means.
 *
 * What        The implicit types of YAML 1.1, as go-yaml v2 resolves them.
 * Callers     yaml_read.c, and yaml_write.c to learn which strings need quotes.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_YAML_SCALAR_H
#define API_KUBE_OBJECT_YAML_SCALAR_H

#include "api/kube/object/val.h"

/* A null, boolean or number, which may be infinite or NaN. NULL when `text` is a string. */
struct val *kube_yaml_resolve(struct arena *a, const char *text);

#endif
