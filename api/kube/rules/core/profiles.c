/* profiles.c - seccomp and AppArmor profiles, as fields and as the older annotations. */
#include "api/kube/object/well_known.h"
#include "api/kube/rules/core/core.h"

#define SECCOMP_OF_POD "seccomp.security.alpha.kubernetes.io/pod"
#define SECCOMP_PREFIX "container.seccomp.security.alpha.kubernetes.io/"
#define SECCOMP_FIELD "securityContext.seccompProfile"
#define APPARMOR_FIELD "securityContext.appArmorProfile"
#define LOCALHOST "localhost/"
#define PROFILE_NAME_BYTES_MAX 4095u

static bool check_profile_type(const struct check *profile)
{
    if (!val_has(profile->v, "type")) {
        cause_required(
            profile, "type",
            str_printf(profile->arena, "type is required when %s is set", profile->name));
        return false;
    }
    return check_enum(profile, "type", STRINGS("Localhost", "RuntimeDefault", "Unconfined"));
}

void core_check_seccomp(const struct check *profile)
{
    const struct check *file = CHECK_AT(profile, "localhostProfile");
    bool local = check_profile_type(profile) && val_str_is(profile->v, "type", "Localhost");
    if (local && file->v == NULL) {
        cause_required(file, "", "must be set when seccomp type is Localhost");
    } else if (local) {
        core_check_relative_path(file);
    } else if (file->v != NULL) {
        cause_add(file, "", CAUSE_INVALID, check_show_at(profile, ""),
                  "can only be set when seccomp type is Localhost");
    }
}

void core_check_apparmor(const struct check *profile)
{
    const struct check *name = CHECK_AT(profile, "localhostProfile");
    if (!check_profile_type(profile)) {
        return;
    }
    if (!val_str_is(profile->v, "type", "Localhost")) {
        check_that(name, "", name->v == NULL, "can only be set when AppArmor type is Localhost");
    } else if (val_slice(name->v, "").len == 0) {
        cause_required(name, "", "must be set when AppArmor type is Localhost");
    } else {
        check_that(name, "", !core_is_padded(name, ""), "must not be padded with whitespace");
        check_max_bytes(name, "", PROFILE_NAME_BYTES_MAX);
    }
}

/* The field that an annotation stands for; NULL when it names no profile. */
static struct val *profile_of(struct arena *a, const struct val *annotation)
{
    const char *text = val_str(annotation, "");
    bool seccomp = !str_starts(annotation->key, ANNOTATION_APPARMOR_PREFIX);
    struct val *profile = val_new_map(a);
    if (str_starts(text, LOCALHOST)) {
        val_set_str(a, profile, "type", "Localhost");
        val_add(profile, "localhostProfile",
                val_new_slice(
                    a, slice_of(text + strlen(LOCALHOST), annotation->len - strlen(LOCALHOST))));
    } else if (str_eq(text, "unconfined")) {
        val_set_str(a, profile, "type", "Unconfined");
    } else if (str_eq(text, "runtime/default") || (seccomp && str_eq(text, "docker/default"))) {
        val_set_str(a, profile, "type", "RuntimeDefault");
    }
    return profile->len > 0 ? profile : NULL;
}

static void check_seccomp_annotation(const struct check *c)
{
    const struct val *profile = profile_of(c->arena, c->v);
    check_that(c, "", profile != NULL, "must be a valid seccomp profile");
    core_check_relative_path(CHECK_VALUE(c, "", val_get(profile, "localhostProfile")));
}

void core_check_profile_annotations(const struct check *annotations, const struct val *pod)
{
    struct arena *a = annotations->arena;
    struct dict containers = {.arena = a};
    POD_EACH_CONTAINER (container, pod) {
        dict_add(&containers, val_slice(container, "name"));
    }
    VAL_EACH (annotation, annotations->v) {
        if (str_eq(annotation->key, SECCOMP_OF_POD) ||
            str_starts(annotation->key, SECCOMP_PREFIX)) {
            check_seccomp_annotation(CHECK_VALUE(annotations, annotation->key, annotation));
        }
    }
    CHECK_EACH (c, annotations, "") {
        if (!str_starts(c->name, ANNOTATION_APPARMOR_PREFIX)) {
            continue;
        }
        const char *name = c->name + strlen(ANNOTATION_APPARMOR_PREFIX);
        if (dict_get(&containers, slice_str(name)) == NULL) {
            cause_invalid_str(c, "", name, "container not found");
        }
        if (c->v->len > 0 && profile_of(a, c->v) == NULL) {
            cause_invalid(c, "", "invalid AppArmor profile name: %s", check_show(a, c->v));
        }
    }
}

/* The annotations with this prefix, by the name of their container. Callers remove each one
 * that they use, so a repeated container name cannot multiply the work. */
static struct dict by_container(struct arena *a, const struct val *pod, const char *prefix)
{
    struct dict found = {.arena = a};
    VAL_EACH (annotation, val_at(pod, "metadata.annotations")) {
        if (str_starts(annotation->key, prefix)) {
            dict_put(&found, slice_str(annotation->key + strlen(prefix)), annotation);
        }
    }
    return found;
}

static void check_agrees(const struct check *field, const struct val *annotation, const char *what)
{
    if (field->v == NULL || annotation == NULL) {
        return;
    }
    const struct val *profile = profile_of(field->arena, annotation);
    if (!val_equal(val_get(profile, "type"), val_get(field->v, "type"))) {
        cause_forbidden(field, "type", "%s type in annotation and field must match", what);
    } else if (val_has(profile, "localhostProfile") && !val_equal(profile, field->v)) {
        cause_forbidden(field, "localhostProfile", "%s profile in annotation and field must match",
                        what);
    }
}

void core_check_profiles_agree(const struct check *pod)
{
    const struct check *spec = CHECK_AT(pod, "spec");
    struct dict seccomp = by_container(pod->arena, pod->v, SECCOMP_PREFIX);
    struct dict apparmor = by_container(pod->arena, pod->v, ANNOTATION_APPARMOR_PREFIX);
    check_agrees(CHECK_AT(spec, SECCOMP_FIELD), CHECK_ANNOTATION(pod, SECCOMP_OF_POD)->v,
                 "seccomp");
    if (seccomp.n + apparmor.n == 0) {
        return;
    }
    CHECK_EACH_CONTAINER (container, spec) {
        struct slice name = val_slice(container->v, "name");
        const struct val *in_force =
            val_at(val_has(container->v, APPARMOR_FIELD) ? container->v : spec->v, APPARMOR_FIELD);
        check_agrees(CHECK_AT(container, SECCOMP_FIELD), dict_remove(&seccomp, name), "seccomp");
        check_agrees(CHECK_VALUE(container, APPARMOR_FIELD, in_force), dict_remove(&apparmor, name),
                     "apparmor");
    }
}

/* Warn about an AppArmor annotation that says more than the fields, and return its profile. */
static struct val *warn_apparmor(const struct check *pod, const struct val *container,
                                 struct dict *annotations)
{
    const struct val *annotation = dict_remove(annotations, val_slice(container, "name"));
    if (annotation == NULL || val_has(container, APPARMOR_FIELD)) {
        return NULL;
    }
    struct val *profile = profile_of(pod->arena, annotation);
    if (profile != NULL && val_equal(profile, val_at(pod->v, "spec." APPARMOR_FIELD))) {
        return NULL;
    }
    core_warn_annotation(pod, annotation->key,
                         "deprecated since v1.30; use the \"appArmorProfile\" field instead");
    return profile;
}

static bool is_valid_apparmor(struct arena *a, struct val *profile)
{
    struct kube_change trial = {.arena = a, .object = profile};
    struct check root = check_root(&trial);
    core_check_apparmor(&root);
    return trial.causes.n == 0;
}

void core_adopt_apparmor_annotations(struct kube_change *change)
{
    struct check pod = check_root(change);
    struct dict annotations = by_container(change->arena, pod.v, ANNOTATION_APPARMOR_PREFIX);
    if (annotations.n == 0 || val_str_is(pod.v, "spec.os.name", "windows")) {
        return;
    }
    POD_EACH_CONTAINER (container, pod.v) {
        struct val *profile = warn_apparmor(&pod, container, &annotations);
        if (profile != NULL && is_valid_apparmor(change->arena, profile)) {
            val_set(change->arena, container, APPARMOR_FIELD, profile);
        }
    }
}

void core_warn_profile_annotations(const struct check *pod)
{
    static const char use_field[] =
        "non-functional in v1.27+; use the \"seccompProfile\" field instead";
    bool is_template = pod->parent != NULL;
    struct dict seccomp = by_container(pod->arena, pod->v, SECCOMP_PREFIX);
    struct dict apparmor =
        by_container(pod->arena, is_template ? pod->v : NULL, ANNOTATION_APPARMOR_PREFIX);
    if (!val_has(pod->v, "spec." SECCOMP_FIELD)) {
        core_warn_annotation(pod, SECCOMP_OF_POD, use_field);
    }
    POD_EACH_CONTAINER (container, pod->v) {
        const struct val *annotation = dict_remove(&seccomp, val_slice(container, "name"));
        if (annotation != NULL && !val_has(container, SECCOMP_FIELD)) {
            core_warn_annotation(pod, annotation->key, use_field);
        }
        warn_apparmor(pod, container, &apparmor);
    }
}
