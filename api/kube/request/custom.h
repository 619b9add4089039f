/* custom.h - what a write asks the definition of a custom resource.
 *
 * What        The steps of the pipeline that built-in tables cannot answer. The component that
 *             registers custom resources sets server->custom_hooks, with every hook filled.
 * Callers     body.c and api/kube/write, for resources whose `custom` is set.
 *             `apply_defaults` and `rules` also serve the definitions themselves.
 * Thread      the server's loop. No hook suspends.
 */
#ifndef API_KUBE_REQUEST_CUSTOM_H
#define API_KUBE_REQUEST_CUSTOM_H

#include "api/kube/request/request.h"

/* Where a scalable object keeps the fields of its Scale, as paths of val.h. */
struct kube_scale_paths {
    const char *spec_replicas, *status_replicas;
    const char *selector; /* may be NULL */
};

struct kube_custom_hooks {
    /* Replaces kube_normalize for a custom resource, and reports in the same way. It normalizes
     * metadata, and prunes unknown fields and nulls. The result of an apply is passed with
     * `keep_nulls`, so that validation can refuse its nulls. */
    const char *(*normalize)(struct arena *a, const struct kube_resource *resource,
                             struct val *object, struct val *findings, bool keep_nulls);
    void (*apply_defaults)(struct arena *a, const struct kube_resource *resource,
                           struct val *object);
    /* Returns the rules that kube_prepare and kube_validate use for the resource. These rules also
     * check `kind` and `apiVersion`. */
    const struct kube_rules *(*rules)(const struct kube_resource *resource);
    struct kube_scale_paths (*scale_paths)(const struct kube_resource *resource);
    /* Another version of the same definition, served or not; NULL when it has none of this name. */
    const struct kube_resource *(*sibling)(const struct kube_resource *resource,
                                           const char *api_version);
};

#endif
