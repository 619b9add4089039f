/* meta.h - the metadata and conditions that all kinds share.
 *
 * What        Readers, which accept NULL, and setters.
 * Callers     everything in api/kube and controllers.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_META_H
#define API_KUBE_OBJECT_META_H

#include "api/kube/object/timestamp.h"

const char *meta_name(const struct val *object);
const char *meta_namespace(const struct val *object);
const char *meta_uid(const struct val *object);
int64_t meta_revision(const struct val *object); /* resourceVersion; 0 unless it is a number */
int64_t meta_created_us(const struct val *object);
const struct val *meta_labels(const struct val *object);
const char *meta_label(const struct val *object, const char *key);      /* NULL when absent */
const char *meta_annotation(const struct val *object, const char *key); /* NULL when absent */
bool meta_is_deleting(const struct val *object);
bool meta_has_finalizer(const struct val *object, const char *finalizer);
/* "namespace/name", or the name alone for a cluster-wide object. */
const char *meta_key(struct arena *a, const struct val *object);

/* The owner reference with `controller` set, or NULL. */
const struct val *meta_controller(const struct val *object);
bool meta_is_controlled_by(const struct val *object, const struct val *owner);

/* A NULL value removes the entry. */
void meta_set_label(struct arena *a, struct val *object, const char *key, const char *value);
void meta_set_annotation(struct arena *a, struct val *object, const char *key, const char *value);

/* The element of status.conditions with this type, or NULL. */
struct val *meta_condition(const struct val *object, const char *type);
bool meta_condition_is(const struct val *object, const char *type, const char *status);
/* Add or change a condition and return it. lastTransitionTime moves only with the status. */
struct val *meta_set_condition(struct arena *a, struct val *object, int64_t now_us,
                               const char *type, const char *status, const char *reason,
                               const char *message);
void meta_remove_condition(struct val *object, const char *type);

#endif
