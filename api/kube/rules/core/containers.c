/* containers.c - containers, init containers and ephemeral containers. */
#include "api/kube/rules/core/core.h"

#define RESTART_RULES_MAX 20u
#define EXIT_CODES_MAX 255u
#define NOT_EPHEMERAL "cannot be set for an Ephemeral Container"

static const struct field_rule port_numbers[] = {
    {"containerPort", REQUIRED, INCLUSIVE(1, 65535)},
    {"hostPort", INCLUSIVE(1, 65535)},
    {"protocol", REQUIRED, ONE_OF(PROTOCOLS)},
    {0},
};

static void check_ports(const struct check *c)
{
    struct dict names = {.arena = c->arena};
    CHECK_EACH (port, c, "") {
        if (val_has(port->v, "name") && check_name(port, "name", NAME_PORT)) {
            check_unique(port, "name", &names);
        }
        check_fields(port, port_numbers);
    }
}

static void check_host_ports(const struct check *container, struct dict *taken)
{
    struct arena *a = container->arena;
    CHECK_EACH (port, container, "ports") {
        if (val_has(port->v, "hostPort")) {
            const char *socket =
                str_printf(a, "%s/%s/%lld", val_str(port->v, "protocol"),
                           val_str(port->v, "hostIP"), (long long)val_int(port->v, "hostPort"));
            check_unique(CHECK_VALUE(port, "hostPort", val_new_str(a, socket)), "", taken);
        }
    }
}

static void check_resize_policies(const struct check *c)
{
    bool restarts = !val_str_is(pod_context_of(c)->spec, "restartPolicy", "Never");
    struct dict resources = {.arena = c->arena};
    CHECK_EACH (policy, c, "") {
        const char *restart = val_str(policy->v, "restartPolicy");
        const struct val *resource = val_new_slice(c->arena, val_slice(policy->v, "resourceName"));
        check_unique(CHECK_VALUE(policy, "", resource), "", &resources);
        check_enum_required(CHECK_VALUE(c, "", resource), "", STRINGS("cpu", "memory"));
        check_enum_required(CHECK_VALUE(c, "", val_get(policy->v, "restartPolicy")), "",
                            STRINGS("NotRequired", "RestartContainer"));
        if (!restarts && !str_eq(restart, "NotRequired")) {
            cause_invalid_str(c, "", restart,
                              "must be 'NotRequired' when pod `restartPolicy` is 'Never'");
        }
    }
}

static const struct field_rule any_container[] = {
    {"name", REQUIRED, FORMAT(NAME_DNS_LABEL)},
    {"image", REQUIRED},
    {"terminationMessagePolicy", REQUIRED, ONE_OF("File", "FallbackToLogsOnError")},
    {"ports", .check = check_ports},
    {"", .check = core_check_environment},
    {"", .check = core_check_mounts},
    {"imagePullPolicy", REQUIRED, ONE_OF(PULL_POLICIES)},
    {"resources", .check = check_container_resources},
    {"resizePolicy", .check = check_resize_policies},
    {"securityContext", .fields = core_container_security},
    {0},
};

static void check_restarts(const struct check *c)
{
    if (!val_has(c->v, "restartPolicy") && val_count(c->v, "restartPolicyRules") > 0) {
        cause_required(c, "restartPolicy",
                       "must specify restartPolicy when restart rules are used");
    }
    check_enum_optional(c, "restartPolicy", STRINGS("Always", "Never", "OnFailure"));
    check_max_items(c, "restartPolicyRules", RESTART_RULES_MAX);
    CHECK_EACH (rule, c, "restartPolicyRules") {
        check_enum(rule, "action", STRINGS("Restart", "RestartAllContainers"));
        if (val_has(rule->v, "exitCodes")) {
            check_enum(rule, "exitCodes.operator", STRINGS("In", "NotIn"));
            check_max_items(rule, "exitCodes.values", EXIT_CODES_MAX);
        } else {
            cause_required(rule, "exitCodes", "must be specified");
        }
    }
}

void core_check_image_padding(const struct check *container)
{
    check_that(container, "image", !core_is_padded(container, "image"),
               "must not have leading or trailing whitespace");
}

static void check_init_container(const struct check *c, struct dict *names)
{
    check_fields(c, any_container);
    check_restarts(c);
    check_unique(c, "name", names);
    /* Init containers run one at a time, so each may use any host port. */
    check_host_ports(CHECK_VALUE(c->parent, "[0]", c->v), &(struct dict){.arena = c->arena});
    if (pod_is_sidecar(c->v)) {
        core_check_probes_and_hooks(c);
        return;
    }
    core_check_absent(c, STRINGS("lifecycle", "livenessProbe", "readinessProbe", "startupProbe"),
                      "may not be set for init containers without restartPolicy=Always");
    CHECK_EACH (policy, c, "resizePolicy") {
        check_that(policy, "restartPolicy",
                   !val_str_is(policy->v, "restartPolicy", "RestartContainer"),
                   "must not be set to 'RestartContainer' for non-sidecar initContainers");
    }
}

static void check_ephemeral_containers(const struct check *spec, const struct dict *targets)
{
    struct dict names = {.arena = spec->arena};
    CHECK_EACH (c, spec, "ephemeralContainers") {
        struct slice name = val_slice(c->v, "name");
        struct slice target = val_slice(c->v, "targetContainerName");
        check_fields(c, any_container);
        core_check_image_padding(c);
        if (dict_get(targets, name) != NULL || !dict_add(&names, name)) {
            cause_duplicate(c, "name");
        }
        if (target.len > 0 && dict_get(targets, target) == NULL) {
            cause_not_found(c, "targetContainerName");
        }
        core_check_absent(c,
                          STRINGS("ports", "resources", "resizePolicy", "restartPolicy",
                                  "restartPolicyRules", "livenessProbe", "readinessProbe",
                                  "startupProbe", "lifecycle"),
                          NOT_EPHEMERAL);
        CHECK_EACH (mount, c, "volumeMounts") {
            core_check_absent(mount, STRINGS("subPath", "subPathExpr"), NOT_EPHEMERAL);
        }
    }
}

void core_check_containers(const struct check *spec)
{
    struct dict names = {.arena = spec->arena};
    struct dict host_ports = {.arena = spec->arena};
    check_required(spec, "containers");
    CHECK_EACH (container, spec, "containers") {
        check_fields(container, any_container);
        check_unique(container, "name", &names);
        core_check_probes_and_hooks(container);
        check_restarts(container);
    }
    CHECK_EACH (container, spec, "containers") {
        check_host_ports(container, &host_ports);
    }
    CHECK_EACH (container, spec, "initContainers") {
        check_init_container(container, &names);
    }
    check_ephemeral_containers(spec, &names);
}
