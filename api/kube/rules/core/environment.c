/* environment.c - environment variables, and the downward API that volumes share with them. */
#include "api/kube/rules/core/core.h"

#define ONLY_ONE "may not have more than one field specified at a time"

static const char *const env_fields[] = {"metadata.name",
                                         "metadata.namespace",
                                         "metadata.uid",
                                         "spec.nodeName",
                                         "spec.serviceAccountName",
                                         "status.hostIP",
                                         "status.hostIPs",
                                         "status.podIP",
                                         "status.podIPs",
                                         NULL};
static const char *const volume_fields[] = {"metadata.annotations", "metadata.labels",
                                            "metadata.name",        "metadata.namespace",
                                            "metadata.uid",         NULL};
static const char *const hidden_fields[] = {"spec.restartPolicy", "spec.schedulerName",
                                            "status.phase", NULL};
static const char *const byte_divisors[] = {"1",   "1k",  "1M",  "1G",  "1T",  "1P",  "1E",
                                            "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei", NULL};

/* metadata.labels['key']. Returns false when the path has another form. */
static bool check_subscript(const struct check *ref, const char *path)
{
    const char *open = strstr(path, "['");
    if (open == NULL || open == path || !str_ends(open + 2, "']")) {
        return false;
    }
    const char *key = str_of_slice(ref->arena, slice_of(open + 2, strlen(open) - strlen("['']")));
    if (str_starts(path, "metadata.labels['")) {
        check_text(ref, "", slice_str(key), NAME_QUALIFIED);
    } else if (str_starts(path, "metadata.annotations['")) {
        check_text(ref, "", slice_str(str_lower(ref->arena, key)), NAME_QUALIFIED);
    } else {
        cause_invalid(ref, "fieldPath",
                      "error converting fieldPath: field label does not support subscript: %s",
                      path);
    }
    return true;
}

void core_check_field_ref(const struct check *ref, bool in_volume)
{
    const char *path = val_str(ref->v, "fieldPath");
    if (!check_required(ref, "apiVersion") || !check_required(ref, "fieldPath")) {
        return;
    }
    if (!val_str_is(ref->v, "apiVersion", "v1")) {
        cause_invalid(ref, "fieldPath", "error converting fieldPath: unsupported pod version: %s",
                      val_str(ref->v, "apiVersion"));
    } else if (str_in(path, env_fields) || str_in(path, volume_fields) ||
               str_in(path, hidden_fields)) {
        check_enum(ref, "fieldPath", in_volume ? volume_fields : env_fields);
    } else if (!check_subscript(ref, path) && (in_volume || !str_eq(path, "spec.host"))) {
        cause_invalid(ref, "fieldPath", "error converting fieldPath: field label not supported: %s",
                      path);
    }
}

static void check_divisor(const struct check *ref, const char *name)
{
    const char *divisor = val_str(ref->v, "divisor");
    const char *resource = val_str(ref->v, "resource");
    const char *words = resource_is_huge_pages(name) ? "hugepages" : name;
    if (quantity_sign(quantities_get(ref->v, "divisor")) == 0) {
        return;
    }
    if (str_eq(name, "cpu") && !str_in(divisor, STRINGS("1m", "1"))) {
        cause_invalid_str(ref, "divisor", resource,
                          "only divisor's values 1m and 1 are supported with the cpu resource");
    } else if (str_in(words, STRINGS("memory", "hugepages", "ephemeral-storage")) &&
               !str_in(divisor, byte_divisors)) {
        cause_invalid_str(ref, "divisor", resource,
                          "only divisor's values %s are supported with the %s resource",
                          str_join(ref->arena, byte_divisors, ", "),
                          str_eq(words, "ephemeral-storage") ? "local ephemeral storage" : words);
    }
}

void core_check_resource_ref(const struct check *ref, bool in_volume)
{
    const char *resource = val_str(ref->v, "resource");
    const char *name = str_starts(resource, "limits.") || str_starts(resource, "requests.")
                           ? strchr(resource, '.') + 1
                           : "";
    if ((!in_volume || check_required(ref, "containerName")) && !resource_is_huge_pages(name)) {
        check_enum_required(ref, "resource",
                            STRINGS("limits.cpu", "limits.ephemeral-storage", "limits.memory",
                                    "requests.cpu", "requests.ephemeral-storage",
                                    "requests.memory"));
    }
    check_divisor(ref, name);
}

static const struct field_rule key_ref[] = {
    {"name", ALWAYS, FORMAT(NAME_DNS_SUBDOMAIN)},
    {"key", REQUIRED, FORMAT(NAME_CONFIG_KEY)},
    {0},
};
static const struct field_rule key_sources[] = {
    {"configMapKeyRef", .fields = key_ref},
    {"secretKeyRef", .fields = key_ref},
    {"fileKeyRef", .fields = FIELDS({"key", REQUIRED, FORMAT(NAME_ENV_VAR)},
                                    {"volumeName", REQUIRED, FORMAT(NAME_DNS_LABEL)},
                                    {"path", REQUIRED, .check = core_check_no_backstep})},
    {0},
};

static void check_value_source(const struct check *c)
{
    if (val_has(c->v, "fieldRef")) {
        core_check_field_ref(CHECK_AT(c, "fieldRef"), false);
    }
    if (val_has(c->v, "resourceFieldRef")) {
        core_check_resource_ref(CHECK_AT(c, "resourceFieldRef"), false);
    }
    check_fields(c, key_sources);
    if (c->v->len == 0) {
        cause_invalid_str(c, "", "",
                          "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, "
                          "`secretKeyRef` or `fileKeyRef`");
    } else if (val_has(c->parent->v, "value")) {
        cause_invalid_str(c, "", "", "may not be specified when `value` is not empty");
    } else if (c->v->len > 1) {
        cause_invalid_str(c, "", "", ONLY_ONE);
    }
}

static void check_imported_object(const struct check *c)
{
    struct slice name = val_slice(c->v, "name");
    if (check_required(c, "name")) {
        check_faults(c, "name", name, name_check_prefix(c->arena, NAME_DNS_SUBDOMAIN, name));
    }
}

void core_check_environment(const struct check *container)
{
    CHECK_EACH (variable, container, "env") {
        check_name_required(variable, "name", NAME_ENV_VAR);
        check_optional(variable, "valueFrom", check_value_source);
    }
    CHECK_EACH (import, container, "envFrom") {
        check_name_optional(import, "prefix", NAME_ENV_VAR);
        check_optional(import, "configMapRef", check_imported_object);
        check_optional(import, "secretRef", check_imported_object);
        size_t n = check_count_set(import, STRINGS("configMapRef", "secretRef"));
        if (n != 1) {
            cause_invalid_str(container, "envFrom", "",
                              n == 0 ? "must specify one of: `configMapRef` or `secretRef`"
                                     : ONLY_ONE);
        }
    }
}

static void check_env_file(const struct check *ref)
{
    const struct val *volume =
        dict_get(&pod_context_of(ref)->volumes, val_slice(ref->v, "volumeName"));
    if (volume == NULL) {
        cause_not_found(ref, "volumeName");
    } else if (!val_has(volume, "emptyDir")) {
        cause_invalid(ref, "volumeName", "referenced volume must be of type emptyDir");
    }
}

void core_check_env_files(const struct check *spec)
{
    CHECK_EACH_CONTAINER (container, spec) {
        CHECK_EACH (variable, container, "env") {
            check_optional(variable, "valueFrom.fileKeyRef", check_env_file);
        }
    }
}
