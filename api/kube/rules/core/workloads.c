/* workloads.c - the two kinds of core/v1 that hold a pod template. */
#include "api/kube/object/meta.h"
#include "api/kube/object/selector.h"
#include "api/kube/rules/core/core.h"

static void warn_new_template(const struct check *c, const char *path)
{
    if (!check_is_update(c) || check_changed(c, "metadata.generation")) {
        check_optional(c, path, check_warn_pod_template);
    }
}

void core_validate_template(const struct check *c)
{
    check_pod_template(CHECK_AT(c, "template"));
}

void core_warn_template(const struct check *c)
{
    warn_new_template(c, "template");
}

void core_validate_controller(const struct check *c)
{
    const struct check *template = CHECK_AT(c, "spec.template");
    check_nonnegative(c, "spec.minReadySeconds");
    if (val_count(c->v, "spec.selector") == 0) {
        cause_required(c, "spec.selector", NULL);
    }
    check_nonnegative(c, "spec.replicas");
    if (!check_required(template, "")) {
        return;
    }
    check_that(template, "metadata.labels",
               selector_map_matches(val_at(c->v, "spec.selector"), meta_labels(template->v)),
               "`selector` does not match template `labels`");
    check_pod_template(template);
    check_enum(template, "spec.restartPolicy", STRINGS("Always"));
    check_absent(template, "spec.activeDeadlineSeconds",
                 "activeDeadlineSeconds in ReplicationController is not Supported");
}

void core_validate_controller_status(const struct check *c)
{
    const struct check *status = CHECK_AT(c, "status");
    STRINGS_EACH (count, STRINGS("replicas", "fullyLabeledReplicas", "readyReplicas",
                                 "availableReplicas", "observedGeneration")) {
        check_nonnegative(status, *count);
    }
    STRINGS_EACH (part, STRINGS("fullyLabeledReplicas", "readyReplicas", "availableReplicas")) {
        check_that(status, *part, val_int(status->v, *part) <= val_int(status->v, "replicas"),
                   "cannot be greater than status.replicas");
    }
    check_that(status, "availableReplicas",
               val_int(status->v, "availableReplicas") <= val_int(status->v, "readyReplicas"),
               "cannot be greater than readyReplicas");
}

void core_warn_controller(const struct check *c)
{
    core_warn_long_name(c, "Pod names and hostnames");
    warn_new_template(c, "spec.template");
}
