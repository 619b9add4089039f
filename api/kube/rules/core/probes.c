/* probes.c - the probes and lifecycle hooks of a container. */
#include "api/kube/rules/core/core.h"

static void check_connection(const struct check *c)
{
    check_port(c, "port");
}

static void check_http_get(const struct check *c)
{
    check_port(c, "port");
    check_enum(c, "scheme", STRINGS("HTTP", "HTTPS"));
    VAL_EACH (header, val_get(c->v, "httpHeaders")) {
        check_text(c, "httpHeaders", val_slice(header, "name"), NAME_HTTP_HEADER);
    }
}

static void check_sleep(const struct check *c)
{
    int64_t grace_s = val_int(pod_context_of(c)->spec, "terminationGracePeriodSeconds");
    int64_t sleep_s = val_int(c->v, "seconds");
    if (sleep_s < 0 || sleep_s > grace_s) {
        cause_invalid_int(c, "", sleep_s,
                          "must be non-negative and less than terminationGracePeriodSeconds (%lld)",
                          (long long)grace_s);
    }
}

static const struct field_rule handlers[] = {
    {"exec", .fields = FIELDS({"command", REQUIRED})},
    {"httpGet", .check = check_http_get},
    {"tcpSocket", .check = check_connection},
    {"grpc", .check = check_connection},
    {"sleep", .check = check_sleep},
    {0},
};

static void check_handler(const struct check *c)
{
    core_check_one_of(c, handlers, "handler type");
}

static void check_probe(const struct check *c)
{
    const struct check *grace = CHECK_AT(c, "terminationGracePeriodSeconds");
    check_handler(c);
    STRINGS_EACH (field, STRINGS("initialDelaySeconds", "timeoutSeconds", "periodSeconds",
                                 "successThreshold", "failureThreshold")) {
        check_nonnegative(c, *field);
    }
    check_that(grace, "", val_int_or(grace->v, "", 1) > 0, "must be greater than 0");
    if (str_eq(c->name, "readinessProbe")) {
        check_that(grace, "", grace->v == NULL, "must not be set for readinessProbes");
    } else {
        check_that(c, "successThreshold", val_int(c->v, "successThreshold") == 1, "must be 1");
    }
}

void core_check_probes_and_hooks(const struct check *container)
{
    check_optional(container, "lifecycle.postStart", check_handler);
    check_optional(container, "lifecycle.preStop", check_handler);
    STRINGS_EACH (probe, STRINGS("livenessProbe", "readinessProbe", "startupProbe")) {
        check_optional(container, *probe, check_probe);
    }
}
