/* cluster.c - the tables of access control, admission, flow control, devices and classes. */
#include "api/kube/object/meta.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/words.h"
#include "api/kube/table/column.h"

#define ADMISSION "admissionregistration.k8s.io"
#define FLOW_CONTROL "flowcontrol.apiserver.k8s.io"
#define PRECEDENCE_CELL 2u

static const char *subjects(const struct cell *c)
{
    const char *kind = c->column->argument;
    bool account = str_eq(kind, "ServiceAccount");
    struct bytes text = {0};
    VAL_EACH (subject, c->v) {
        if (val_str_is(subject, "kind", kind)) {
            bytes_printf(&text, "%s%s%s%s", text.len > 0 ? ", " : "",
                         account ? val_str(subject, "namespace") : "", account ? "/" : "",
                         val_str(subject, "name"));
        }
    }
    return str_take_bytes(c->arena, &text);
}

static const struct column role_bindings[] = {
    NAME_COLUMN,
    {"Role", "roleRef", .text = cell_reference, .argument = "kind,name"},
    AGE_COLUMN,
    {"Users", "subjects", .text = subjects, .argument = "User", WIDE},
    {"Groups", "subjects", .text = subjects, .argument = "Group", WIDE},
    {"ServiceAccounts", "subjects", .text = subjects, .argument = "ServiceAccount", WIDE},
    {0},
};

static const char *requested_duration(const struct cell *c)
{
    return c->v != NULL ? timestamp_duration(c->arena, val_int(c->v, "") * TIMESTAMP_SECOND) : NONE;
}

static const char *signing_state(const struct cell *c)
{
    const char *undenied = meta_condition(c->object, "Approved") != NULL ? "Approved" : "Pending";
    return str_printf(c->arena, "%s%s%s",
                      meta_condition(c->object, "Denied") != NULL ? "Denied" : undenied,
                      meta_condition(c->object, "Failed") != NULL ? ",Failed" : "",
                      *val_str(c->v, "certificate") != '\0' ? ",Issued" : "");
}

static const struct column signing_requests[] = {
    NAME_COLUMN,
    AGE_COLUMN,
    {"SignerName", "spec.signerName", .empty = NONE},
    {"Requestor", .path = "spec.username"},
    {"RequestedDuration", "spec.expirationSeconds", .text = requested_duration},
    {"Condition", "status", .text = signing_state},
    {0},
};

static const struct column trust_bundles[] = {
    NAME_COLUMN,
    {"SignerName", "spec.signerName", .empty = NONE},
    {0},
};

static const struct column pod_certificate_requests[] = {
    NAME_COLUMN,
    {"PodName", .path = "spec.podName"},
    {"ServiceAccountName", .path = "spec.serviceAccountName"},
    {"NodeName", .path = "spec.nodeName"},
    {"SignerName", .path = "spec.signerName"},
    {"State", "status.conditions", .text = cell_list, .argument = "type", .empty = "Pending"},
    {"UnverifiedUserAnnotations", "spec.unverifiedUserAnnotations", .text = cell_labels},
    {0},
};

static const char *availability(const struct cell *c)
{
    const struct val *condition = meta_condition(c->object, "Available");
    const char *status = val_str(condition, "status");
    if (str_eq(status, "True") || !val_has(condition, "reason")) {
        return status;
    }
    return str_printf(c->arena, "%s (%s)", status, val_str(condition, "reason"));
}

static const struct column api_services[] = {
    NAME_COLUMN,
    {"Service", "spec.service", .text = cell_reference, .argument = "namespace,name",
     .empty = "Local"},
    {"Available", "status.conditions", .text = availability, .empty = "Unknown"},
    AGE_COLUMN,
    {0},
};

static const char *served_versions(const struct cell *c)
{
    struct val *names = val_new_list(c->arena);
    VAL_EACH (version, c->v) {
        if (val_bool(version, "served")) {
            words_addf(c->arena, names, "%s%s", val_str(version, "name"),
                       val_bool(version, "storage") ? "(storage)" : "");
        }
    }
    return cell_join_set(c->arena, names);
}

static struct val *is_established(const struct cell *c)
{
    return val_new_bool(c->arena, meta_condition_is(c->object, "Established", "True"));
}

static const struct column definitions[] = {
    NAME_COLUMN,
    {"Scope", .path = "spec.scope"},
    {"Versions", "spec.versions", .text = served_versions,
     .reads = "spec.versions.name,spec.versions.served,spec.versions.storage"},
    {"Created At", "metadata.creationTimestamp", .type = "date"},
    {"Group", "spec.group", WIDE},
    {"Kind", "spec.names.kind", WIDE},
    {"ShortNames", "spec.names.shortNames", .text = cell_list, .argument = "", WIDE},
    {"Established", .value = is_established, .reads = "status.conditions", .type = "boolean", WIDE},
    {0},
};

static const struct column webhooks[] = {
    NAME_COLUMN,
    {"Webhooks", "webhooks", INTEGER},
    AGE_COLUMN,
    {0},
};

static const struct column validating_policies[] = {
    NAME_COLUMN,
    {"Validations", "spec.validations", INTEGER},
    {"ParamKind", "spec.paramKind", .text = cell_reference, .argument = "apiVersion,kind",
     .empty = UNSET},
    AGE_COLUMN,
    {0},
};

static const struct column mutating_policies[] = {
    NAME_COLUMN,
    {"Mutations", "spec.mutations", INTEGER},
    {"ParamKind", "spec.paramKind", .text = cell_reference, .argument = "apiVersion,kind",
     .empty = UNSET},
    AGE_COLUMN,
    {0},
};

/* Upstream shows a selector as a Go literal. This shows the selector's text. */
static const char *parameter(const struct cell *c)
{
    if (val_has(c->v, "name")) {
        return str_printf(c->arena, "%s/%s", cell_first_of(val_str(c->v, "namespace"), "*"),
                          val_str(c->v, "name"));
    }
    struct cell selector = {.arena = c->arena, .v = val_at(c->v, "selector")};
    return selector.v != NULL ? cell_selector(&selector) : UNSET;
}

static const struct column policy_bindings[] = {
    NAME_COLUMN,
    {"PolicyName", .path = "spec.policyName"},
    {"ParamRef", "spec.paramRef", .text = parameter},
    AGE_COLUMN,
    {0},
};

static const char *dangling(const struct cell *c)
{
    return val_str(meta_condition(c->object, "Dangling"), "status");
}

static const struct column flow_schemas[] = {
    NAME_COLUMN,
    {"PriorityLevel", .path = "spec.priorityLevelConfiguration.name"},
    [PRECEDENCE_CELL] = {"MatchingPrecedence", "spec.matchingPrecedence", .value = cell_number},
    {"DistinguisherMethod", "spec.distinguisherMethod.type", .empty = NONE},
    AGE_COLUMN,
    {"MissingPL", "status.conditions", .text = dangling, .empty = "?"},
    {0},
};

static int by_precedence(const struct val *x, const struct val *y)
{
    int64_t left = val_int(val_index(val_at(x, "cells"), PRECEDENCE_CELL), "");
    int64_t right = val_int(val_index(val_at(y, "cells"), PRECEDENCE_CELL), "");
    return (left > right) - (left < right);
}

static const struct column priority_levels[] = {
    NAME_COLUMN,
    {"Type", .path = "spec.type"},
    {"NominalConcurrencyShares", "spec.limited.nominalConcurrencyShares", .empty = NONE},
    {"Queues", "spec.limited.limitResponse.queuing.queues", .empty = NONE},
    {"HandSize", "spec.limited.limitResponse.queuing.handSize", .empty = NONE},
    {"QueueLengthLimit", "spec.limited.limitResponse.queuing.queueLengthLimit", .empty = NONE},
    AGE_COLUMN,
    {0},
};

static const char *claim_state(const struct cell *c)
{
    if (!val_has(c->v, "allocation")) {
        return meta_is_deleting(c->object) ? "deleted" : "pending";
    }
    return str_printf(c->arena, "%sallocated%s", meta_is_deleting(c->object) ? "deleted," : "",
                      val_count(c->v, "reservedFor") > 0 ? ",reserved" : "");
}

static const struct column device_claims[] = {
    NAME_COLUMN,
    {"State", "status", .text = claim_state},
    AGE_COLUMN,
    {0},
};

static const struct column device_taint_rules[] = {
    NAME_COLUMN,
    {"Key", .path = "spec.taint.key"},
    {"Value", .path = "spec.taint.value"},
    {"Effect", .path = "spec.taint.effect"},
    {"TimeAdded", "spec.taint.timeAdded", .text = cell_age},
    AGE_COLUMN,
    {0},
};

static const struct column device_slices[] = {
    NAME_COLUMN,
    {"Node", .path = "spec.nodeName"},
    {"Driver", .path = "spec.driver"},
    {"Pool", .path = "spec.pool.name"},
    AGE_COLUMN,
    {0},
};

static const struct column priority_classes[] = {
    NAME_COLUMN,
    {"Value", "value", INTEGER},
    {"Global-Default", "globalDefault", BOOLEAN},
    AGE_COLUMN,
    {"PreemptionPolicy", .path = "preemptionPolicy"},
    {0},
};

static const struct column leases[] = {
    NAME_COLUMN,
    {"Holder", .path = "spec.holderIdentity"},
    AGE_COLUMN,
    {0},
};

static const struct column runtime_classes[] = {
    NAME_COLUMN,
    {"Handler", .path = "handler"},
    AGE_COLUMN,
    {0},
};

static const char *pod_usage(const struct cell *c)
{
    struct quantity sum = {0};
    VAL_EACH (container, c->v) {
        sum = quantity_add(sum, quantities_get(val_at(container, "usage"), c->column->argument));
    }
    return quantity_text(c->arena, sum);
}

static const struct column node_metrics[] = {
    NAME_COLUMN,
    {"cpu", "usage.cpu", .format = "quantity"},
    {"memory", "usage.memory", .format = "quantity"},
    {"Window", "window", .format = "duration"},
    {0},
};

static const struct column pod_metrics[] = {
    NAME_COLUMN,
    {"cpu", "containers", .text = pod_usage, .argument = "cpu", .format = "quantity"},
    {"memory", "containers", .text = pod_usage, .argument = "memory", .format = "quantity"},
    {"Window", "window", .format = "duration"},
    {0},
};

static const struct column name_and_age[] = {NAME_COLUMN, AGE_COLUMN, {0}};

const struct kube_table kube_cluster_tables[] = {
    {"rbac.authorization.k8s.io", "RoleBinding", .columns = role_bindings},
    {"rbac.authorization.k8s.io", "ClusterRoleBinding", .columns = role_bindings},
    {"certificates.k8s.io", "CertificateSigningRequest", .columns = signing_requests},
    {"certificates.k8s.io", "ClusterTrustBundle", .columns = trust_bundles},
    {"certificates.k8s.io", "PodCertificateRequest", .columns = pod_certificate_requests},
    {"apiregistration.k8s.io", "APIService", .columns = api_services},
    {"apiextensions.k8s.io", "CustomResourceDefinition", .columns = definitions,
     .is_outlined = true},
    {ADMISSION, "MutatingWebhookConfiguration", .columns = webhooks},
    {ADMISSION, "ValidatingWebhookConfiguration", .columns = webhooks},
    {ADMISSION, "MutatingAdmissionPolicy", .columns = mutating_policies},
    {ADMISSION, "ValidatingAdmissionPolicy", .columns = validating_policies},
    {ADMISSION, "MutatingAdmissionPolicyBinding", .columns = policy_bindings},
    {ADMISSION, "ValidatingAdmissionPolicyBinding", .columns = policy_bindings},
    {FLOW_CONTROL, "FlowSchema", .columns = flow_schemas, .compare_rows = by_precedence},
    {FLOW_CONTROL, "PriorityLevelConfiguration", .columns = priority_levels},
    {"resource.k8s.io", "DeviceClass", .columns = name_and_age},
    {"resource.k8s.io", "DeviceTaintRule", .columns = device_taint_rules},
    {"resource.k8s.io", "ResourceClaim", .columns = device_claims},
    {"resource.k8s.io", "ResourceClaimTemplate", .columns = name_and_age},
    {"resource.k8s.io", "ResourceSlice", .columns = device_slices},
    {"scheduling.k8s.io", "PriorityClass", .columns = priority_classes},
    {"coordination.k8s.io", "Lease", .columns = leases},
    {"node.k8s.io", "RuntimeClass", .columns = runtime_classes},
    {"metrics.k8s.io", "NodeMetrics", .columns = node_metrics},
    {"metrics.k8s.io", "PodMetrics", .columns = pod_metrics},
    {0},
};
