/* formats.h - the string formats of OpenAPI schemas.
 *
 * What        A test for each format that Kubernetes knows: date-time, uuid, hostname and others.
 * Callers     schemas of custom resources, CEL.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_FORMATS_H
#define API_KUBE_OBJECT_FORMATS_H

#include "base/text.h"

typedef bool kube_format_fn(const char *text);

/* The test of a format; dashes in its name do not count. NULL for an unknown format. */
kube_format_fn *kube_format_find(const char *name);

#endif
