/* static_name.h - the names that belong to webhooks and policies from manifests.
 *
 * What        They are reserved, so that a name in a refusal or an audit event tells its source.
 * Callers     kinds.c; admission, which reads the manifests.
 * Thread      any.
 */
#ifndef API_KUBE_RULES_GROUPS_STATIC_NAME_H
#define API_KUBE_RULES_GROUPS_STATIC_NAME_H

#define STATIC_NAME_SUFFIX ".static.k8s.io"

struct check;

/* Refuses a user's new object whose name ends with STATIC_NAME_SUFFIX. An existing object with such
 * a name only gets a warning. */
void check_static_name(const struct check *c);

#endif
