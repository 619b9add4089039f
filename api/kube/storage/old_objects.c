/* old_objects.c - see old_objects.h. Each function gets a tree whose types were checked. */
#include "api/kube/storage/old_objects.h"

#include "base/assert.h"
#include "base/ip.h"

#define ZONE_LABEL "topology.kubernetes.io/zone"
#define HOST_LABEL "kubernetes.io/hostname"
#define EMPTY_SELECTOR_KEY "pdb.kubernetes.io/deprecated-v1beta1-empty-selector-match"

static void move(struct arena *a, struct val *v, const char *from, const char *to)
{
    if (val_has(v, from)) {
        val_set(a, v, to, val_unset(v, from));
    }
}

static void upgrade_backend(struct arena *a, struct val *backend)
{
    if (val_str(backend, "servicePort")[0] != '\0') {
        move(a, backend, "servicePort", "service.port.name");
    } else if (val_int(backend, "servicePort") != 0) {
        move(a, backend, "servicePort", "service.port.number");
    }
    val_remove(backend, "servicePort");
    move(a, backend, "serviceName", "service.name");
}

static void upgrade_ingress(struct arena *a, struct val *ingress)
{
    upgrade_backend(a, val_at(ingress, "spec.backend"));
    move(a, ingress, "spec.backend", "spec.defaultBackend");
    VAL_EACH (rule, val_at(ingress, "spec.rules")) {
        VAL_EACH (path, val_at(rule, "http.paths")) {
            upgrade_backend(a, val_at(path, "backend"));
            if (!val_has(path, "pathType")) {
                val_set_str(a, path, "pathType", "ImplementationSpecific");
            }
        }
    }
}

static void upgrade_endpoint_slice(struct arena *a, struct val *slice)
{
    VAL_EACH (endpoint, val_at(slice, "endpoints")) {
        struct val *topology = val_remove(endpoint, "topology");
        val_put(a, endpoint, "zone", val_remove(topology, ZONE_LABEL));
        if (val_equal(val_get(topology, HOST_LABEL), val_get(endpoint, "nodeName"))) {
            val_remove(topology, HOST_LABEL);
        }
        val_put(a, endpoint, "deprecatedTopology", val_first(topology) != NULL ? topology : NULL);
    }
}

/* An empty selector chose no pod, and now chooses all. v1beta1 spells "all" with a label that no
 * pod has. */
static void upgrade_budget(struct arena *a, struct val *budget)
{
    struct val *selector = val_at(budget, "spec.selector");
    if (selector == NULL || val_count(selector, "matchLabels") > 0) {
        return;
    }
    const struct val *term = val_first(val_at(selector, "matchExpressions"));
    if (term == NULL) {
        struct val *none = val_append_map(a, selector, "matchExpressions");
        val_set_str(a, none, "key", EMPTY_SELECTOR_KEY);
        val_set_str(a, none, "operator", "Exists");
    } else if (term->next == NULL && val_str_is(term, "key", EMPTY_SELECTOR_KEY) &&
               val_str_is(term, "operator", "DoesNotExist")) {
        val_remove(selector, "matchExpressions");
    }
}

static void upgrade_claim(struct arena *a, struct val *claim)
{
    VAL_EACH (request, val_at(claim, "spec.devices.requests")) {
        STRINGS_EACH (name, STRINGS("deviceClassName", "selectors", "allocationMode", "count",
                                    "adminAccess", "tolerations", "capacity")) {
            move(a, request, *name, str_printf(a, "exactly.%s", *name));
        }
    }
}

static void upgrade_claim_template(struct arena *a, struct val *template)
{
    upgrade_claim(a, val_at(template, "spec"));
}

static void upgrade_resource_slice(struct arena *a, struct val *slice)
{
    VAL_EACH (device, val_at(slice, "spec.devices")) {
        struct val *basic = val_remove(device, "basic");
        VAL_EACH (field, basic) {
            val_put(a, device, field->key, val_clone(a, field));
        }
    }
}

static const struct old_version versions[] = {
    {"extensions/v1beta1", "Ingress", KUBE_TYPE(stored_Ingress), upgrade_ingress},
    {"networking.k8s.io/v1beta1", "Ingress", KUBE_TYPE(stored_Ingress), upgrade_ingress},
    {"discovery.k8s.io/v1beta1", "EndpointSlice", KUBE_TYPE(stored_EndpointSlice),
     upgrade_endpoint_slice},
    {"policy/v1beta1", "PodDisruptionBudget", KUBE_TYPE(policy_v1_PodDisruptionBudget),
     upgrade_budget},
    {"resource.k8s.io/v1beta1", "ResourceClaim", KUBE_TYPE(stored_ResourceClaim), upgrade_claim},
    {"resource.k8s.io/v1beta1", "ResourceClaimTemplate", KUBE_TYPE(stored_ResourceClaimTemplate),
     upgrade_claim_template},
    {"resource.k8s.io/v1beta1", "ResourceSlice", KUBE_TYPE(stored_ResourceSlice),
     upgrade_resource_slice},
};

const struct old_version *old_version_of(const struct val *object)
{
    const char *api_version = val_str(object, "apiVersion");
    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        if (str_eq(api_version, versions[i].api_version) &&
            val_str_is(object, "kind", versions[i].kind)) {
            return &versions[i];
        }
    }
    return NULL;
}

/* Without a selector, its endpoints may be of either family, whatever the cluster has. */
static void complete_headless(struct arena *a, struct val *spec, const char *const *ranges)
{
    bool is_ipv6 = ranges != NULL && str_eq(ip_family_of(ranges[0]), "IPv6");
    bool selects = val_count(spec, "selector") > 0;
    if (!selects || !val_has(spec, "ipFamilyPolicy")) {
        val_set_str(a, spec, "ipFamilyPolicy", selects ? "SingleStack" : "RequireDualStack");
    }
    val_append_str(a, spec, "ipFamilies", is_ipv6 ? "IPv6" : "IPv4");
    if (!selects || (ranges != NULL && ranges[1] != NULL &&
                     !val_str_is(spec, "ipFamilyPolicy", "SingleStack"))) {
        val_append_str(a, spec, "ipFamilies", is_ipv6 ? "IPv4" : "IPv6");
    }
}

void old_service_complete(struct arena *a, struct val *service, const char *const *ranges)
{
    struct val *spec = val_at(service, "spec");
    const char *address = val_str(spec, "clusterIP");
    if (val_str_is(spec, "type", "ExternalName")) {
        val_remove(spec, "internalTrafficPolicy");
    }
    if (address[0] != '\0' && val_count(spec, "clusterIPs") == 0) {
        val_append_str(a, spec, "clusterIPs", address);
    }
    if (address[0] == '\0' || val_str_is(spec, "type", "ExternalName") ||
        val_count(spec, "ipFamilies") > 0) {
        return;
    }
    if (str_eq(address, "None")) {
        complete_headless(a, spec, ranges);
        return;
    }
    VAL_EACH (ip, val_at(spec, "clusterIPs")) {
        bool is_ipv6 = str_eq(ip_family_of(val_str(ip, "")), "IPv6");
        val_append_str(a, spec, "ipFamilies", is_ipv6 ? "IPv6" : "IPv4");
    }
    val_set_str(a, spec, "ipFamilyPolicy",
                val_count(spec, "ipFamilies") == 1 ? "SingleStack" : "RequireDualStack");
}
