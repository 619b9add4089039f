/* plugin.h - what an admission plugin is, and what plugins share.
 *
 * What        A plugin is one constant struct in a file of its own, and one row in admit.c.
 * Callers     the files of api/kube/admit.
 * Thread      the server's loop. Functions that look up objects may suspend the request's task.
 */
#ifndef API_KUBE_ADMIT_PLUGIN_H
#define API_KUBE_ADMIT_PLUGIN_H

#include "api/kube/admit/admit.h"
#include "api/kube/auth/lookup.h"
#include "api/kube/object/config_file.h"
#include "api/kube/object/words.h"

#define ADMIT_WRITES (ADMIT_CREATE | ADMIT_UPDATE | ADMIT_DELETE)
#define ADMIT_ALL (ADMIT_WRITES | ADMIT_CONNECT)

/* One admission plugin. Each of its function pointers may be NULL. */
struct admit_plugin {
    const char *name;
    unsigned operations; /* the operations that it handles, as bits of enum admit_operation */
    const struct kube_resource *resource; /* the only resource that it handles; NULL: all */
    const char *subresource;              /* NULL: all; "": only the object itself */
    /* If this form has a type, the plugin's settings are decoded by it before `create` gets
     * them. */
    struct kube_config_form settings;
    /* `settings` is the plugin's part of the configuration file, or NULL. It lives until destroy.
     * A plugin without this function refuses settings. */
    enum err (*create)(struct kube_server *server, const struct val *settings, void **state,
                       struct err_ctx *ec);
    void (*destroy)(void *state);
    /* If set, only the primary event loop calls `create` and `destroy`, and all loops use the state
     * that it has made. */
    bool shares_state;
    struct kube_status *(*mutate)(struct kube_admission *ad);
    struct kube_status *(*validate)(struct kube_admission *ad);
};

extern const struct admit_plugin admit_always_admit, admit_namespace_lifecycle,
    admit_namespace_exists, admit_anti_affinity_topology, admit_limit_ranger, admit_service_account,
    admit_node_restriction, admit_taint_nodes, admit_always_pull_images, admit_image_policy,
    admit_pod_security, admit_pod_node_selector, admit_priority, admit_default_tolerations,
    admit_event_rate_limit, admit_extended_resource_toleration, admit_default_storage_class,
    admit_storage_protection, admit_owner_references, admit_claim_resize, admit_runtime_class,
    admit_certificate_approval, admit_certificate_signing, admit_certificate_subject,
    admit_trust_bundle_attest, admit_default_ingress_class, admit_deny_external_ips,
    admit_pod_topology, admit_node_features, admit_pod_resize, admit_mutating_policies,
    admit_mutating_webhooks, admit_validating_policies, admit_validating_webhooks,
    admit_resource_quota, admit_always_deny, admit_service_ranges;

/* Returns the admission flags. Do not read the lists or the file name in the result, which are no
 * longer valid. */
const struct kube_admit_config *admit_flags(const struct kube_admission *ad);
/* For use in a plugin's `create`: returns the state that the plugin has made on the primary event
 * loop, or NULL if the caller runs on that loop itself. */
void *admit_primary_state(const struct kube_server *server, const struct admit_plugin *plugin);
/* Sets *out to the in-memory copy of a built-in resource that all plugins and loops share. It is
 * the view with the index 0 in *out, and is opened on first use. For Nodes it keeps only the
 * labels. */
struct kube_status *admit_view(struct kube_admission *ad, const struct kube_resource *resource,
                               struct shared_views **out);
/* Sets *out to a list with copies of the resource's objects from admit_view: those in the request's
 * namespace, or all if the resource is cluster-wide. After a failure the list is empty. */
struct kube_status *admit_list(struct kube_admission *ad, const struct kube_resource *resource,
                               struct val **out);
/* Finds an object in admit_view, or in the store when the view lacks it. A namespaced object is
 * looked for in the request's namespace. Fails with 404. *out is invalid once the task suspends. */
struct kube_status *admit_find(struct kube_admission *ad, const struct kube_resource *resource,
                               const char *name, const struct val **out);
/* Set `path` to the name of the newest class on which one of `annotations` is "true", if any. */
struct kube_status *admit_set_default_class(struct kube_admission *ad,
                                            const struct kube_resource *classes,
                                            const char *const *annotations, const char *path);
/* Is the request for this resource and subresource? */
bool admit_is(const struct kube_admission *ad, const struct kube_resource *resource,
              const char *subresource);
/* Do the new and the old object differ at `path`? */
bool admit_changes(const struct kube_admission *ad, const char *path);
/* 403 `pods "x" is forbidden: ...`. */
struct kube_status *admit_forbid(const struct kube_admission *ad, const char *fmt, ...)
    PRINTF_LIKE(2, 3);
/* A new toleration with the operator Exists. */
struct val *admit_toleration(struct arena *a, const char *key, const char *effect);
/* Adds `labels` to the map at `path` in the admitted object, where that lacks them. Returns the
 * first label that the map already has with another value, or NULL. */
const struct val *admit_merge_labels(struct kube_admission *ad, const char *path,
                                     const struct val *labels);

/* Read an AdmissionConfiguration file into a map from plugin names to their settings. */
MUST_CHECK enum err admit_read_settings(struct arena *a, const char *path, struct val **out,
                                        struct err_ctx *ec);

#endif
