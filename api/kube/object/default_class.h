/* default_class.h - which of several classes that call themselves the default is the default.
 *
 * What        The newest one, and among those of the same second the first by name.
 * Callers     admission; the table of StorageClasses.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_DEFAULT_CLASS_H
#define API_KUBE_OBJECT_DEFAULT_CLASS_H

#include "api/kube/object/val.h"

/* Returns the default among the list `classes`, or NULL if none is marked as a default. A class is
 * marked when one of its `annotations` is "true". */
const struct val *default_class_of(const struct val *classes, const char *const *annotations);

#endif
