/* service.c - Services. Their addresses and node ports are allocated before these hooks run. */
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"
#include "api/kube/rules/core/core.h"
#include "base/ip.h"

#define SOURCE_RANGES "service.beta.kubernetes.io/load-balancer-source-ranges"
#define ONLY_BALANCERS "may only be used when `type` is 'LoadBalancer'"

static bool is_balancer(const struct val *spec)
{
    return val_str_is(spec, "type", "LoadBalancer");
}

static bool has_cluster_ip(const struct val *spec)
{
    return !val_str_is(spec, "type", "ExternalName");
}

static bool has_node_ports(const struct val *spec)
{
    return is_balancer(spec) || val_str_is(spec, "type", "NodePort");
}

static bool has_health_check(const struct val *spec)
{
    return is_balancer(spec) && val_str_is(spec, "externalTrafficPolicy", "Local");
}

bool core_service_is_external(const struct val *spec)
{
    return has_node_ports(spec) ||
           (val_str_is(spec, "type", "ClusterIP") && val_count(spec, "externalIPs") > 0);
}

bool core_service_is_headless(const struct val *spec)
{
    return val_count(spec, "clusterIPs") == 1 && val_contains(val_get(spec, "clusterIPs"), "None");
}

/* --- preparation: a change of type drops the untouched fields that the new type lacks --- */

static const struct {
    const char *field;
    bool (*applies)(const struct val *spec);
} dependent_fields[] = {
    {"clusterIP", has_cluster_ip},
    {"clusterIPs", has_cluster_ip},
    {"ipFamilies", has_cluster_ip},
    {"ipFamilyPolicy", has_cluster_ip},
    {"healthCheckNodePort", has_health_check},
    {"allocateLoadBalancerNodePorts", is_balancer},
    {"loadBalancerClass", is_balancer},
    {"externalTrafficPolicy", core_service_is_external},
};

static void drop_node_ports(struct arena *a, struct val *ports, const struct val *old_ports)
{
    struct dict known = {.arena = a};
    VAL_EACH (port, old_ports) {
        dict_add(&known, core_key_of(a, port, STRINGS("nodePort")));
    }
    VAL_EACH (port, ports) {
        if (val_has(port, "nodePort") &&
            dict_add(&known, core_key_of(a, port, STRINGS("nodePort")))) {
            return;
        }
    }
    VAL_EACH (port, ports) {
        val_remove(port, "nodePort");
    }
}

void core_prepare_service(struct kube_change *change)
{
    struct val *spec = val_get(change->object, "spec");
    const struct val *old = val_get(change->old, "spec");
    for (size_t i = 0; i < ARRAY_LEN(dependent_fields); i++) {
        const char *field = dependent_fields[i].field;
        if (dependent_fields[i].applies(old) && !dependent_fields[i].applies(spec) &&
            val_equal(val_get(spec, field), val_get(old, field))) {
            val_remove(spec, field);
        }
    }
    if (has_node_ports(old) && !has_node_ports(spec)) {
        drop_node_ports(change->arena, val_get(spec, "ports"), val_get(old, "ports"));
    }
    if (!has_cluster_ip(spec)) {
        val_remove(spec, "internalTrafficPolicy");
    }
    if (!is_balancer(spec)) {
        val_unset(change->object, "status.loadBalancer");
    }
}

/* --- validation --- */

static void check_for_type(const struct check *spec)
{
    if (!has_cluster_ip(spec->v)) {
        core_check_absent(spec, STRINGS("clusterIPs", "ipFamilies", "ipFamilyPolicy"),
                          "may not be set for ExternalName services");
        struct slice name = val_slice(spec->v, "externalName");
        name.len -= str_ends(val_str(spec->v, "externalName"), ".");
        check_name_required(CHECK_VALUE(spec, "externalName", val_new_slice(spec->arena, name)), "",
                            NAME_DNS_SUBDOMAIN);
    } else if (!core_service_is_headless(spec->v)) {
        check_required(spec, "ports");
    } else if (has_node_ports(spec->v)) {
        cause_invalid_str(spec, "clusterIPs[0]", "None", "may not be set to 'None' for %s services",
                          val_str(spec->v, "type"));
    }
}

static void check_ports(const struct check *ports)
{
    struct dict names = {.arena = ports->arena};
    CHECK_EACH (port, ports, "") {
        if ((ports->v->len > 1 || val_has(port->v, "name")) && check_required(port, "name")) {
            check_name(port, "name", NAME_DNS_LABEL);
            check_unique(port, "name", &names);
        }
        check_port(port, "port");
        check_enum_required(port, "protocol", STRINGS(PROTOCOLS));
        check_port(port, "targetPort");
        check_name_optional(port, "appProtocol", NAME_QUALIFIED);
    }
}

static void check_port_numbers(const struct check *spec)
{
    struct arena *a = spec->arena;
    struct dict node_ports = {.arena = a};
    struct dict ports = {.arena = a};
    CHECK_EACH (port, spec, "ports") {
        if (val_str_is(spec->v, "type", "ClusterIP")) {
            check_absent(port, "nodePort", "may not be used when `type` is 'ClusterIP'");
        }
        if (val_has(port->v, "nodePort") &&
            !dict_add(&node_ports, core_key_of(a, port->v, STRINGS("protocol", "nodePort")))) {
            cause_duplicate(port, "nodePort");
        }
    }
    CHECK_EACH (port, spec, "ports") {
        if (!dict_add(&ports, core_key_of(a, port->v, STRINGS("protocol", "port")))) {
            struct val *shown = val_new_map(a);
            val_carry(a, shown, port->v, "protocol");
            val_carry(a, shown, port->v, "port");
            cause_duplicate(CHECK_VALUE(port, "", shown), "");
        }
    }
}

static void check_external_ip(const struct check *c)
{
    if (check_ip(c, "", IP_UNAMBIGUOUS)) {
        check_endpoint_ip(c, "");
    }
}

static void check_padded_range(const struct check *c, const char *text)
{
    check_cidr(CHECK_VALUE(c, "", val_new_str(c->arena, str_trim(c->arena, text))), "",
               IP_UNAMBIGUOUS);
}

static void check_source_ranges(const struct check *c)
{
    const struct check *field =
        CHECK_AS(c, "spec.loadBalancerSourceRanges", "spec.LoadBalancerSourceRanges");
    const struct check *ranges =
        val_first(field->v) != NULL ? field : CHECK_ANNOTATION(c, SOURCE_RANGES);
    if (!is_balancer(val_get(c->v, "spec"))) {
        check_absent(ranges, "", ONLY_BALANCERS);
    }
    CHECK_EACH (range, ranges, "") {
        check_padded_range(range, val_str(range->v, ""));
    }
    STRINGS_EACH (range, str_split(c->arena, str_trim(c->arena, val_str(ranges->v, "")), ',')) {
        check_padded_range(ranges, *range);
    }
}

static void check_new_source_ranges(const struct check *c)
{
    check_new_faults(c, check_source_ranges);
}

static void check_balancer_class(const struct check *spec)
{
    if (is_balancer(spec->v)) {
        check_name_optional(spec, "loadBalancerClass", NAME_QUALIFIED);
    } else {
        check_absent(spec, "loadBalancerClass", ONLY_BALANCERS);
    }
}

static void check_external_traffic(const struct check *spec)
{
    if (!is_balancer(spec->v)) {
        check_absent(spec, "allocateLoadBalancerNodePorts", ONLY_BALANCERS);
    }
    check_balancer_class(spec);
    if (core_service_is_external(spec->v)) {
        check_enum_required(spec, "externalTrafficPolicy", STRINGS("Cluster", "Local"));
    } else if (val_has(spec->v, "externalTrafficPolicy")) {
        cause_invalid(spec, "externalTrafficPolicy",
                      "may only be set for externally-accessible services");
    }
    const struct check *port = CHECK_AT(spec, "healthCheckNodePort");
    if (!has_health_check(spec->v)) {
        check_that(
            port, "", port->v == NULL,
            "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'");
    } else if (check_required(port, "")) {
        check_port(port, "");
    }
}

static void check_topology_annotations(const struct check *c)
{
    const char *mode = meta_annotation(c->v, ANNOTATION_TOPOLOGY_MODE);
    const char *hints = meta_annotation(c->v, ANNOTATION_TOPOLOGY_HINTS);
    check_that(CHECK_ANNOTATION(c, ANNOTATION_TOPOLOGY_MODE), "",
               mode == NULL || hints == NULL || str_eq(mode, hints),
               "must match annotations[" ANNOTATION_TOPOLOGY_HINTS "] when both are specified");
}

static void check_update(const struct check *spec)
{
    if (has_cluster_ip(spec->v) && has_cluster_ip(spec->old)) {
        core_check_service_address_update(spec);
    }
    if (is_balancer(spec->v) && is_balancer(spec->old) &&
        check_changed(spec, "loadBalancerClass")) {
        cause_invalid(spec, "loadBalancerClass", "may not change once set");
    }
    check_balancer_class(spec);
    if (has_health_check(spec->v) && has_health_check(spec->old) &&
        check_changed(spec, "healthCheckNodePort")) {
        cause_forbidden(spec, "healthCheckNodePort", "field is immutable");
    }
}

static const struct field_rule service[] = {
    {"", .check = check_topology_annotations},
    {"spec", ALWAYS, .check = check_for_type},
    {"spec.ports", .check = check_ports},
    {"spec.selector", .check = check_labels},
    {"spec.sessionAffinity", REQUIRED, ONE_OF("ClientIP", "None")},
    {"spec.sessionAffinityConfig.clientIP.timeoutSeconds",
     BETWEEN(1, 86400, "must be greater than 0 and less than 86400")},
    {"", .check = check_service_addresses},
    {"spec.externalIPs", EACH(.check = check_external_ip)},
    {"spec.type", REQUIRED, ONE_OF("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")},
    {"spec", ALWAYS, .check = check_port_numbers},
    {"", .check = check_new_source_ranges},
    {"spec", ALWAYS, .check = check_external_traffic},
    {"spec.internalTrafficPolicy", ONE_OF("Cluster", "Local")},
    {"spec.trafficDistribution", ONE_OF("PreferClose", "PreferSameZone", "PreferSameNode")},
    {0},
};

void core_validate_service(const struct check *c)
{
    if (check_is_update(c)) {
        check_update(CHECK_AT(c, "spec"));
    }
    check_fields(c, service);
}

static void check_ingress(const struct check *c)
{
    struct ip ip;
    if (!val_has(c->v, "ip")) {
        check_absent(c, "ipMode", "may not be specified when `ip` is not set");
    } else {
        if (check_ip(c, "ip", IP_UNAMBIGUOUS)) {
            check_warn_ip(CHECK_AS(c, "ip", ""), "");
        }
        if (!val_has(c->v, "ipMode")) {
            cause_required(c, "ipMode", "must be specified when `ip` is set");
        }
        check_enum_optional(c, "ipMode", STRINGS("Proxy", "VIP"));
    }
    check_name_optional(c, "hostname", NAME_DNS_SUBDOMAIN);
    check_that(c, "hostname", !ip_parse(val_slice(c->v, "hostname"), &ip),
               "must be a DNS name, not an IP address");
}

void core_validate_service_status(const struct check *c)
{
    if (is_balancer(val_get(c->v, "spec"))) {
        check_all(c, "status.loadBalancer.ingress", check_ingress);
    } else {
        check_absent(c, "status.loadBalancer.ingress",
                     "may only be used when `spec.type` is 'LoadBalancer'");
    }
}

/* --- warnings --- */

static void warn_if(const struct check *c, bool condition, const char *text)
{
    if (condition) {
        kube_change_warn(c->change, "%s", text);
    }
}

void core_warn_service(const struct check *c)
{
    const struct val *spec = val_get(c->v, "spec");
    bool headless = core_service_is_headless(spec);
    bool external_ips = val_count(spec, "externalIPs") > 0;
    warn_if(c, meta_annotation(c->v, ANNOTATION_TOPOLOGY_HINTS) != NULL,
            "annotation " ANNOTATION_TOPOLOGY_HINTS
            " is deprecated, please use " ANNOTATION_TOPOLOGY_MODE " instead");
    CHECK_EACH (ip, c, "spec.clusterIPs") {
        check_warn_ip(ip, "");
    }
    warn_if(c, headless && val_has(spec, "loadBalancerIP"),
            "spec.loadBalancerIP is ignored for headless services");
    warn_if(c, headless && external_ips, "spec.externalIPs is ignored for headless services");
    warn_if(c, headless && !val_str_is(spec, "sessionAffinity", "None"),
            "spec.SessionAffinity is ignored for headless services");
    CHECK_EACH (ip, c, "spec.externalIPs") {
        check_warn_ip(ip, "");
    }
    warn_if(c, external_ips && !headless && has_cluster_ip(spec),
            "spec.externalIPs is deprecated and may no longer be implemented in some clusters");
    check_warn_ip(c, "spec.loadBalancerIP");
    CHECK_EACH (range, c, "spec.loadBalancerSourceRanges") {
        check_warn_cidr(range, "");
    }
    warn_if(c, external_ips && !has_cluster_ip(spec),
            "spec.externalIPs is ignored when spec.type is \"ExternalName\"");
    warn_if(c, has_cluster_ip(spec) && val_has(spec, "externalName"),
            "spec.externalName is ignored when spec.type is not \"ExternalName\"");
    warn_if(c, val_str_is(spec, "trafficDistribution", "PreferClose"),
            "spec.trafficDistribution: \"PreferClose\" is deprecated; use \"PreferSameZone\"");
}
