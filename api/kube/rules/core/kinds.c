/* kinds.c - the kinds of core/v1 and their hooks. */
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"
#include "api/kube/rules/core/core.h"

/* An account refers to its secrets by name alone. */
static void prepare_account(struct kube_change *change)
{
    VAL_EACH (secret, val_get(change->object, "secrets")) {
        struct val *reference = val_new_map(change->arena);
        val_carry(change->arena, reference, secret, "name");
        val_assign(secret, reference);
    }
}

static void warn_account(const struct check *c)
{
    if (meta_annotation(c->old, ANNOTATION_MOUNTABLE_SECRETS) == NULL) {
        core_warn_annotation(c, ANNOTATION_MOUNTABLE_SECRETS,
                             "deprecated in v1.32+; prefer separate namespaces to isolate access "
                             "to mounted secrets");
    }
}

/* A limit range is the only kind that may come without any name. It gets a UUID. */
static void prepare_limit_range(struct kube_change *change)
{
    if (change->old == NULL && !val_has(change->object, "metadata.name")) {
        val_set_str(change->arena, change->object, "metadata.name", meta_uid(change->object));
    }
}

const struct kube_rules kube_core_rules[] = {
    {"", "configmaps", .validate = core_validate_config_map},
    {"", "endpoints", .validate = core_validate_endpoints, .warn = core_warn_endpoints},
    {"", "events", .validate = check_event, .metadata = META_ONCE},
    {"", "limitranges", .prepare = prepare_limit_range, .validate = core_validate_limit_range,
     .metadata = META_CREATE_AGAIN},
    {"", "namespaces", .name = NAME_DNS_LABEL, .prepare = core_prepare_namespace,
     .validate = core_validate_namespace, .prepare_subresource = core_prepare_namespace_subresource,
     .validate_subresource = core_validate_namespace_subresource},
    {"", "nodes", .prepare = core_prepare_node, .validate = core_validate_node,
     .warn = core_warn_node, .prepare_subresource = core_prepare_node,
     .validate_subresource = core_validate_node_update},
    {"", "persistentvolumeclaims", .prepare = core_prepare_claim, .validate = core_validate_claim,
     .warn = core_warn_claim, .validate_subresource = core_validate_claim_status},
    {"", "persistentvolumes", .prepare = core_prepare_volume, .validate = core_validate_volume,
     .warn = core_warn_volume, .prepare_subresource = core_prepare_volume_status,
     .metadata = META_CREATE_AGAIN},
    {"", "pods", .prepare = core_prepare_pod, .validate = core_validate_pod, .warn = core_warn_pod,
     .prepare_subresource = core_prepare_pod_subresource,
     .validate_subresource = core_validate_pod_subresource},
    {"", "podtemplates", .validate = core_validate_template, .warn = core_warn_template,
     .metadata = META_UPDATE_AGAIN},
    {"", "replicationcontrollers", .validate = core_validate_controller,
     .warn = core_warn_controller, .validate_subresource = core_validate_controller_status,
     .metadata = META_UPDATE_AGAIN},
    {"", "resourcequotas", .validate = core_validate_quota, .warn = core_warn_quota,
     .validate_subresource = core_validate_quota_status, .metadata = META_UPDATE_AGAIN},
    {"", "secrets", .validate = core_validate_secret, .warn = core_warn_secret},
    {"", "serviceaccounts", .prepare = prepare_account, .warn = warn_account},
    {"", "services", .name = NAME_DNS_LABEL, .prepare = core_prepare_service,
     .validate = core_validate_service, .warn = core_warn_service,
     .validate_subresource = core_validate_service_status, .metadata = META_UPDATE_AGAIN},
    {0},
};
