/* old_objects.h - the conversions of old_versions.h.
 *
 * What        Each gives an object the defaults in which its version differs from today's, and then
 *             today's fields, in place.
 * Callers     the table in old_versions.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_STORAGE_OLD_OBJECTS_H
#define API_KUBE_STORAGE_OLD_OBJECTS_H

#include "api/kube/object/val.h"

typedef void old_conversion(struct arena *a, struct val *object);

/* In old_workload, the selector and the object's labels default to the labels of the pod
 * template. */
old_conversion old_workload, old_extensions_deployment, old_apps_deployment,
    old_extensions_daemon_set, old_stateful_set, old_budget;
old_conversion old_ingress, old_endpoint_slice;
old_conversion old_claim, old_claim_template, old_resource_slice;
old_conversion old_webhooks, old_alpha_policy_binding, old_role_binding, old_assured_level,
    old_nominal_level;
old_conversion old_runtime_class, old_migration;
/* old_signing_request.c */
old_conversion old_signing_request;

/* Move the value at a path, if there is one. */
void old_move(struct arena *a, struct val *v, const char *from, const char *to);

#endif
