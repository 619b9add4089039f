/* mounts.c - the volume mounts and block devices of a container. */
#include "api/kube/rules/core/core.h"

/* The names and paths of one of the two lists. */
struct attachments {
    const char *list;
    struct dict names;
    struct dict paths;
};

static struct attachments attachments_of(const struct check *container, const char *list,
                                         const char *path)
{
    const struct val *elements = val_get(container->v, list);
    return (struct attachments){list, dict_of_elements(container->arena, elements, "name"),
                                dict_of_elements(container->arena, elements, path)};
}

static void check_is_first(const struct check *c, const char *field, const struct dict *firsts)
{
    check_that(c, field, dict_get(firsts, val_slice(c->v, field)) == c->v, "must be unique");
}

static void check_apart(const struct check *c, const char *path, const struct attachments *others)
{
    if (dict_get(&others->names, val_slice(c->v, "name")) != NULL) {
        cause_invalid(c, "name", "must not already exist in %s", others->list);
    }
    if (dict_get(&others->paths, val_slice(c->v, path)) != NULL) {
        cause_invalid(c, path, "must not already exist as a path in %s", others->list);
    }
}

static const struct val *find_volume(const struct check *c)
{
    const struct val *volume = dict_get(&pod_context_of(c)->volumes, val_slice(c->v, "name"));
    if (volume == NULL) {
        cause_not_found(c, "name");
    }
    return volume;
}

static void check_mount_options(const struct check *mount, bool privileged)
{
    const struct check *c = CHECK_VALUE(mount->parent, "", mount->v); /* reported without index */
    const char *propagation = val_str(c->v, "mountPropagation");
    check_optional(c, "subPath", core_check_relative_path);
    check_that(mount, "subPathExpr", check_count_set(c, STRINGS("subPath", "subPathExpr")) < 2,
               "subPathExpr and subPath are mutually exclusive");
    check_optional(c, "subPathExpr", core_check_relative_path);
    check_enum_optional(c, "mountPropagation", STRINGS("Bidirectional", "HostToContainer", "None"));
    if (str_eq(propagation, "Bidirectional") && !privileged) {
        cause_forbidden(
            c, "mountPropagation",
            "Bidirectional mount propagation is available only to privileged containers");
    }
    if (!check_enum_optional(c, "recursiveReadOnly",
                             STRINGS("Disabled", "Enabled", "IfPossible")) ||
        val_str_is(c->v, "recursiveReadOnly", "Disabled")) {
        return;
    }
    if (!val_bool(c->v, "readOnly")) {
        check_absent(c, "recursiveReadOnly", "may only be specified when readOnly is true");
    }
    if (!str_in(propagation, STRINGS("", "None"))) {
        check_absent(c, "recursiveReadOnly",
                     "may only be specified when mountPropagation is None or not specified");
    }
}

void core_check_mounts(const struct check *container)
{
    struct attachments mounts = attachments_of(container, "volumeMounts", "mountPath");
    struct attachments devices = attachments_of(container, "volumeDevices", "devicePath");
    CHECK_EACH (mount, container, mounts.list) {
        check_required(mount, "name");
        find_volume(mount);
        check_required(mount, "mountPath");
        check_is_first(mount, "mountPath", &mounts.paths);
        check_apart(mount, "mountPath", &devices);
        check_mount_options(mount, val_bool(container->v, "securityContext.privileged"));
    }
    CHECK_EACH (device, container, devices.list) {
        if (check_required(device, "name")) {
            check_is_first(device, "name", &devices.names);
        }
        const struct val *volume = find_volume(device);
        check_that(
            device, "name",
            volume == NULL || val_has(volume, "persistentVolumeClaim") ||
                val_has(volume, "ephemeral"),
            "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode");
        check_required(device, "devicePath");
        if (check_that(device, "devicePath", !core_has_backstep(val_str(device->v, "devicePath")),
                       "can not contain backsteps ('..')")) {
            core_check_no_backstep(CHECK_AT(device, "devicePath"));
            check_is_first(device, "devicePath", &devices.paths);
        }
        check_apart(device, "devicePath", &mounts);
    }
}
