/* ingress.c - Ingress and IngressClass. */
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"
#include "api/kube/rules/groups/groups.h"
#include "base/ip.h"

#define CONTROLLER_BYTES_MAX 250

static const struct field_rule typed_reference[] = {
    {"apiGroup", FORMAT(NAME_DNS_SUBDOMAIN)},
    {"kind", REQUIRED, FORMAT(NAME_PATH_SEGMENT)},
    {"name", REQUIRED, FORMAT(NAME_PATH_SEGMENT)},
    {0},
};

static void check_service_backend(const struct check *c)
{
    check_name_required(c, "service.name", NAME_DNS_LABEL);
    bool named = val_has(c->v, "service.port.name");
    if (named != val_has(c->v, "service.port.number")) {
        check_port(c, named ? "service.port.name" : "service.port.number");
    } else if (named) {
        cause_invalid_str(c, "", "", "cannot set both port name & port number");
    } else {
        cause_required(c, "", "port name or number is required");
    }
}

static void check_backend(const struct check *c)
{
    bool service = val_has(c->v, "service");
    if (service == val_has(c->v, "resource")) {
        cause_invalid_str(c, "", "",
                          service ? "cannot set both resource and service backends"
                                  : "resource or service backend is required");
    } else if (service) {
        check_service_backend(c);
    } else {
        check_fields(CHECK_AT(c, "resource"), typed_reference);
    }
}

static void check_absolute(const struct check *c)
{
    if (check_string(c)[0] != '/') {
        cause_invalid(c, "", "must be an absolute path");
    }
}

static void check_clean_path(const struct check *c)
{
    check_absolute(c);
    for (const char *const *part = STRINGS("//", "/./", "/../", "%2f", "%2F"); *part != NULL;
         part++) {
        if (strstr(check_string(c), *part) != NULL) {
            cause_invalid(c, "", "must not contain '%s'", *part);
        }
    }
    for (const char *const *end = STRINGS("/..", "/."); *end != NULL; end++) {
        if (str_ends(check_string(c), *end)) {
            cause_invalid(c, "", "cannot end with '%s'", *end);
        }
    }
}

static const struct field_rule http_path[] = {
    {"pathType", .unless = "pathType", .required = "pathType must be specified"},
    {"pathType", ONE_OF("Exact", "ImplementationSpecific", "Prefix")},
    {"path", WHEN("pathType", "Exact"), ALWAYS, .check = check_clean_path},
    {"path", WHEN("pathType", "Prefix"), ALWAYS, .check = check_clean_path},
    {"path", WHEN("pathType", "ImplementationSpecific"), .check = check_absolute},
    {"backend", .when = "pathType", ALWAYS, .check = check_backend},
    {0},
};

static void check_not_address(const struct check *c)
{
    struct ip ip;
    if (ip_parse(val_slice(c->v, ""), &ip)) {
        cause_invalid(c, "", "must be a DNS name, not an IP address");
    }
}

static void check_host(const struct check *c)
{
    check_name(c, "",
               strchr(check_string(c), '*') != NULL ? NAME_DNS_WILDCARD : NAME_DNS_SUBDOMAIN);
}

static const struct field_rule rule[] = {
    {"host", .check = check_not_address},
    {"host", .check = check_host},
    {"http.paths", .when = "http", REQUIRED, .each = http_path},
    {0},
};

static const struct field_rule tls[] = {
    {"hosts", EACH(.check = check_host)},
    {"secretName", .on = ON_NEW_VALUE, FORMAT(NAME_DNS_SUBDOMAIN)},
    {0},
};

static void check_has_route(const struct check *c)
{
    if (!field_is_set(c->v, "rules") && !field_is_set(c->v, "defaultBackend")) {
        cause_invalid_val(c, "", val_at(c->v, "rules"),
                          "either `defaultBackend` or `rules` must be specified");
    }
}

static const char *annotated_class(const struct check *c)
{
    return meta_annotation(c->v, ANNOTATION_INGRESS_CLASS);
}

static void check_classes_agree(const struct check *c)
{
    const char *annotated = annotated_class(c);
    if (annotated != NULL && !val_str_is(c->v, "spec.ingressClassName", annotated)) {
        cause_invalid_str(c, "annotations." ANNOTATION_INGRESS_CLASS, annotated,
                          "must match `ingressClassName` when both are specified");
    }
}

const struct field_rule ingress_fields[] = {
    {"spec", ALWAYS, .check = check_has_route},
    {"spec.defaultBackend", .check = check_backend},
    {"spec.rules", .each = rule},
    {"spec.tls", .each = tls},
    {"spec.ingressClassName", FORMAT(NAME_DNS_SUBDOMAIN)},
    {"", .when = "spec.ingressClassName", .on = ON_CREATE, .check = check_classes_agree},
    {0},
};

void warn_ingress(const struct check *c)
{
    if (!check_is_update(c) && annotated_class(c) != NULL &&
        !val_has(c->v, "spec.ingressClassName")) {
        kube_change_warn(
            c->change,
            "annotation \"%s\" is deprecated, please use 'spec.ingressClassName' instead",
            ANNOTATION_INGRESS_CLASS);
    }
}

static void check_balancer_ip(const struct check *c)
{
    if (check_ip(c, "ip", IP_UNAMBIGUOUS)) {
        check_warn_ip(CHECK_AS(c, "ip", ""), "");
    }
}

static const struct field_rule balancer[] = {
    {"", .when = "ip", .check = check_balancer_ip},
    {"hostname", FORMAT(NAME_DNS_SUBDOMAIN), .check = check_not_address},
    {0},
};

const struct field_rule ingress_status[] = {{"loadBalancer.ingress", .each = balancer}, {0}};

static const struct field_rule parameters[] = {
    {"", .fields = typed_reference},
    {"scope", ONE_OF("Cluster", "Namespace")},
    {"namespace", WHEN("scope", "Namespace"),
     .required = "`parameters.scope` is set to 'Namespace'", FORMAT(NAME_DNS_LABEL)},
    {"namespace", WHEN("scope", "Cluster"), .forbidden = "`parameters.scope` is set to 'Cluster'"},
    {0},
};

const struct field_rule ingress_class_fields[] = {
    {"spec.controller", IMMUTABLE},
    {"spec.controller", REQUIRED, .max_bytes = CONTROLLER_BYTES_MAX, .check = check_domain_path},
    {"spec.parameters", .fields = parameters},
    {0},
};
