/* core.h - what the files of rules/core share.
 *
 * What        The hooks of the core/v1 kinds, and the checks that several of them use.
 * Callers     api/kube/rules/core only.
 * Thread      the arena's owner.
 * Messages    Clients compare causes, so their words, field paths and order are upstream's.
 *             That includes paths that name no real field.
 */
#ifndef API_KUBE_RULES_CORE_CORE_H
#define API_KUBE_RULES_CORE_CORE_H

#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"
#include "api/kube/rules/field_rule.h"

#define DIGITS "0123456789"
#define LOWER_ALNUM "abcdefghijklmnopqrstuvwxyz" DIGITS
#define ALNUM "ABCDEFGHIJKLMNOPQRSTUVWXYZ" LOWER_ALNUM

#define PROTOCOLS "SCTP", "TCP", "UDP"
#define PULL_POLICIES "Always", "IfNotPresent", "Never"
#define TAINT_EFFECTS "NoSchedule", "PreferNoSchedule", "NoExecute"
#define REQUIRED_TERMS "requiredDuringSchedulingIgnoredDuringExecution"
#define PREFERRED_TERMS "preferredDuringSchedulingIgnoredDuringExecution"

/* Shorthands for the rows of validation tables (field_rule.h). The bounds of INCLUSIVE must be
 * literal numbers, because its message quotes their text. */
#define FIELDS(...) ((const struct field_rule[]){__VA_ARGS__, {0}})
#define INCLUSIVE(min, max) BETWEEN(min, max, "must be between " #min " and " #max ", inclusive")
#define UNIX_ID INCLUSIVE(0, 2147483647)

/* Visit the containers of all three lists of a pod spec. */
#define CHECK_EACH_CONTAINER(container, spec)                                                      \
    STRINGS_EACH (container##_list, pod_container_lists)                                           \
        CHECK_EACH (container, spec, *container##_list)
/* A cursor at one annotation of an object. */
#define CHECK_ANNOTATION(c, key) CHECK_KEY(CHECK_AT(c, "metadata.annotations"), key)

/* The context of every cursor within a pod spec. */
struct pod_context {
    const struct val *pod; /* a Pod or a template */
    const struct val *spec;
    bool is_template;
    struct dict volumes; /* the pod's volumes that passed validation, by name */
    struct dict claims;  /* spec.resourceClaims by name */
};

static inline const struct pod_context *pod_context_of(const struct check *c)
{
    return c->context;
}

/* --- common.c --- */

/* Whether `text` is not empty, and consists only of `characters`. */
bool core_made_of(const char *text, const char *characters);
/* Whether the string at `path` begins or ends with white space. */
bool core_is_padded(const struct check *c, const char *path);
bool core_has_backstep(const char *path);
void core_check_no_backstep(const struct check *c);
void core_check_relative_path(const struct check *c);
/* Report all errors of the label value `text` as one cause at `path`. */
void core_check_label_value_once(const struct check *c, const char *path, struct slice text);
void core_check_absent(const struct check *c, const char *const *paths, const char *detail);
/* Exactly one of the table's fields is set. `what` names them in messages: "volume type". */
void core_check_one_of(const struct check *c, const struct field_rule *rules, const char *what);
/* Checks that the list at the cursor has at most one address of each IP family, or with `ranges`
 * one CIDR. `inner` is the path of the address within an element. */
void core_check_dual_stack(const struct check *c, const char *inner, bool ranges);
/* Checks that the annotation `key` holds JSON of the given type, and runs `fn` on that. The cursor
 * is at the map of all annotations. */
void core_check_json_annotation(const struct check *c, const char *key,
                                const struct kube_type *type, check_fn *fn);
/* A dict key that is equal for two structs when these fields are. */
struct slice core_key_of(struct arena *a, const struct val *v, const char *const *fields);
void core_warn_annotation(const struct check *c, const char *key, const char *text);
void core_warn_long_name(const struct check *c, const char *used_in);
void core_set_now(const struct kube_change *change, struct val *v, const char *path);

/* --- image.c --- */

/* Whether `image` is a valid reference that names the tag "latest", or no version at all. */
bool core_image_is_latest(const char *image);

/* --- resources.c; the first four stand at a member of a resource list --- */

bool core_check_resource_name(const struct check *c);
void core_check_container_resource_name(const struct check *c);
void core_check_amount(const struct check *c);
void core_warn_fractional_bytes(const struct check *c);
bool core_is_quota_resource(const char *name);
bool core_can_overcommit(const char *name);
void core_check_pod_resources(const struct check *c);
void core_check_overhead(const struct check *c);

/* --- parts of a pod spec; each cursor stands at the value that its parameter names --- */

void core_check_containers(const struct check *spec);
void core_check_image_padding(const struct check *container);
void core_check_probes_and_hooks(const struct check *container);
void core_check_environment(const struct check *container);
void core_check_env_files(const struct check *spec);
void core_check_field_ref(const struct check *ref, bool in_volume);
void core_check_resource_ref(const struct check *ref, bool in_volume);
void core_check_mounts(const struct check *container);
struct dict core_check_volumes(const struct check *spec); /* returns the valid ones by name */
void core_check_persistent_source(const struct check *volume_spec);
bool core_is_persistent_source(const char *field);
void core_warn_retired_source(const struct check *volume);
extern const struct field_rule core_secret_volume[], core_config_map_volume[],
    core_downward_volume[], core_projected_volume[];
void core_warn_overlapping_files(const struct check *volume);
extern const struct field_rule core_affinity[];
void core_check_spread(const struct check *constraints);
void core_warn_node_term(const struct check *term);
extern const struct field_rule core_pod_security[], core_container_security[];
void core_check_namespaces(const struct check *spec);
extern const struct field_rule core_windows_options[];
void core_check_host_process(const struct check *spec);
void core_check_os(const struct check *spec);

/* --- profiles.c: seccomp and AppArmor --- */

void core_check_seccomp(const struct check *profile);
void core_check_apparmor(const struct check *profile);
void core_check_profile_annotations(const struct check *annotations, const struct val *pod);
void core_check_profiles_agree(const struct check *pod);
void core_adopt_apparmor_annotations(struct kube_change *change);
void core_warn_profile_annotations(const struct check *pod);

/* --- whole pods --- */

void core_check_pod(const struct check *pod); /* annotations and spec */
void core_check_pod_annotation_update(const struct check *pod);
void core_check_pod_update(const struct check *pod);
void core_check_ephemeral_update(const struct check *pod);
void core_drop_init_annotations(struct arena *a, struct val *pod);
/* Default spec.resources in a create or a resize, and keep it in an update that leaves it out. */
void core_prepare_pod_level(struct kube_change *change);
/* Returns the QoS class of the pod in change->object, computed from its spec. */
const char *core_qos_class(const struct kube_change *change);
void core_prepare_resize(struct kube_change *change);
void core_check_resize(const struct check *pod);
void core_prepare_pod_status(struct kube_change *change);
void core_check_pod_status(const struct check *pod);

/* --- services and storage --- */

bool core_service_is_external(const struct val *spec);
bool core_service_is_headless(const struct val *spec);
void core_check_service_address_update(const struct check *spec);
void core_check_access_modes(const struct check *spec);
void core_check_capacity(const struct check *amount);

/* --- the hooks of kinds.c --- */

typedef void prepare_fn(struct kube_change *change);

check_fn core_validate_config_map, core_validate_secret, core_warn_secret;
check_fn core_validate_controller, core_validate_controller_status, core_warn_controller;
check_fn core_validate_template, core_warn_template;
check_fn core_validate_endpoints, core_warn_endpoints;
check_fn core_validate_limit_range;
check_fn core_validate_quota, core_validate_quota_status, core_warn_quota;
prepare_fn core_prepare_claim;
check_fn core_validate_claim, core_validate_claim_status, core_warn_claim;
prepare_fn core_prepare_namespace, core_prepare_namespace_subresource;
check_fn core_validate_namespace, core_validate_namespace_subresource;
prepare_fn core_prepare_node;
check_fn core_validate_node, core_validate_node_update, core_warn_node;
prepare_fn core_prepare_pod, core_prepare_pod_subresource;
check_fn core_validate_pod, core_validate_pod_subresource, core_warn_pod;
prepare_fn core_prepare_service;
check_fn core_validate_service, core_validate_service_status, core_warn_service;
prepare_fn core_prepare_volume, core_prepare_volume_status;
check_fn core_validate_volume, core_warn_volume;

#endif
