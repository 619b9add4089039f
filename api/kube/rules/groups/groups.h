/* groups.h - the rules of the kinds outside core/v1.
 *
 * What        Each kind's validation tables and hooks, which kinds.c registers, and the checks
 *             that several groups share. The x_fields table of a kind starts at the root of
 *             the object, and the x_status table at its status.
 * Callers     the files of this folder.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_RULES_GROUPS_GROUPS_H
#define API_KUBE_RULES_GROUPS_GROUPS_H

#include <inttypes.h>

#include "api/kube/rules/field_rule.h"

#define RBAC_GROUP "rbac.authorization.k8s.io"
#define DIGITS "0123456789"
#define ALPHANUMERICS DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#define SERVICE_PORT BETWEEN(1, 65535, "port is not valid: must be between 1 and 65535, inclusive")

/* --- shared.c; a cursor stands at the value --- */

/* The string at the cursor, or "". */
const char *check_string(const struct check *c);
bool str_consists_of(const char *s, const char *characters);
/* Report all errors of `text` as one cause. */
bool check_text_joined(const struct check *c, const char *text, enum name_format format);
/* Checks that the string at the cursor is a path with a domain prefix, such as
 * "example.com/some/path". */
void check_domain_path(const struct check *c);
/* Splits the string at the cursor, which must be "group/version" or "version". Otherwise it reports
 * an error and returns false. */
bool check_group_version(const struct check *c, const char **group, const char **version);
/* Converts the object to the API version of `resource`, and validates it there with `rules`. */
void check_converted(const struct check *c, const struct kube_resource *resource,
                     const struct field_rule *rules);
/* The strings at `paths` as one key for a dict. */
struct slice key_of_fields(struct arena *a, const struct val *v, const char *const *paths);

/* --- workloads.c --- */

/* Checks that the selector of the workload spec at the cursor selects the labels of its pod
 * template. An invalid selector is skipped. */
void check_template_selected(const struct check *c);
/* Whether this write creates the object or raises its generation. The cursor must be at the
 * object's root. */
bool is_new_generation(const struct check *c);
void warn_pod_name_prefix(const struct check *c);
extern const struct field_rule deployment_fields[], replica_set_fields[], daemon_set_fields[],
    stateful_set_fields[], revision_fields[], disruption_budget_fields[];
void prepare_daemon_set(struct kube_change *change);
void prepare_stateful_set(struct kube_change *change);
check_fn warn_replicated, warn_daemon_set, warn_stateful_set;

/* --- workload_status.c --- */

extern const struct field_rule deployment_status[], replica_set_status[], daemon_set_status[],
    stateful_set_status[], disruption_budget_status[], autoscaler_status[];

/* --- job.c, job_status.c, cron_job.c --- */

bool job_condition_holds(const struct val *status, const char *type);
/* Checks a Job's list of indexes, such as "1,3-5", each of which must be below `completions`.
 * Returns their number. */
int64_t check_job_indexes(const struct check *c, const char *path, int64_t completions);
extern const struct field_rule job_fields[], job_template_spec[], job_status[], cron_job_fields[];
void prepare_job(struct kube_change *change);
check_fn warn_job, warn_job_spec, warn_cron_job;

/* --- autoscaler.c --- */

extern const struct field_rule autoscaler_fields[];
void prepare_autoscaler(struct kube_change *change);

/* --- ingress.c, network.c --- */

extern const struct field_rule ingress_fields[], ingress_status[], ingress_class_fields[],
    network_policy_fields[], ip_address_fields[], service_cidr_fields[], endpoint_slice_fields[];
void prepare_endpoint_slice(struct kube_change *change);
check_fn warn_ingress, warn_network_policy, warn_endpoint_slice;

/* --- rbac.c, signing_request.c --- */

extern const struct field_rule role_fields[], role_binding_fields[], signing_request_fields[],
    signing_request_status[];
void prepare_signing_request(struct kube_change *change);
void prepare_signing_status(struct kube_change *change);

/* --- storage.c --- */

extern const struct field_rule storage_class_fields[], attributes_class_fields[],
    attachment_fields[], attachment_status[], csi_node_fields[], csi_driver_fields[],
    storage_capacity_fields[];
check_fn warn_storage_class, warn_csi_driver, warn_storage_capacity;

/* --- storage_migration.c --- */

extern const struct field_rule storage_migration_fields[], storage_migration_status[];

/* --- cluster.c --- */

extern const struct field_rule lease_fields[], runtime_class_fields[], priority_class_fields[],
    event_fields[], api_service_fields[], api_service_status[];
void prepare_api_service(struct kube_change *change);
check_fn warn_runtime_class;

/* --- device_claim.c, device_slice.c --- */

void check_pool_name(const struct check *c);
void check_attribute_name(const struct check *c, const char *name);
extern const struct field_rule device_class_fields[], device_claim_fields[], device_claim_status[],
    claim_template_fields[], device_slice_fields[], device_binding_fields[];
void prepare_device_claim_status(struct kube_change *change);
void prepare_device_slice(struct kube_change *change);
check_fn warn_device_slice;

/* --- device_taint_rule.c --- */

extern const struct field_rule device_taint_rule_fields[], device_taint_rule_status[];
void prepare_device_taint_rule(struct kube_change *change);

/* --- flow_control.c --- */

extern const struct field_rule flow_schema_fields[], priority_level_fields[], flow_control_status[];

/* --- webhook.c, admission_policy.c --- */

extern const struct field_rule admission_rule_fields[], match_conditions_fields[],
    webhook_configuration_fields[], validating_policy_fields[], validating_policy_status[],
    mutating_policy_fields[], validating_binding_fields[], mutating_binding_fields[];

/* --- expression.c: the fields that hold CEL expressions --- */

/* Applies `rules` to an admission policy or webhook configuration. Use it in place of check_fields
 * if the rules include the checks of CEL expressions below. */
void check_with_expressions(const struct check *c, const struct field_rule *rules);
check_fn check_match_expression, check_variable_expression, check_validation_expression,
    check_message_expression, check_audit_expression, check_mutation_expression,
    check_device_expression;

#endif
