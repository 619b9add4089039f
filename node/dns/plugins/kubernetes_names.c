/* kubernetes_names.c - from a name to its addresses and ports, and back.
 *
 *     [HOST. | _PORT._PROTOCOL.]SERVICE.NAMESPACE.svc        ADDRESS.NAMESPACE.pod
 *
 * External names lack the label "svc".
 */
#include <strings.h>

#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "controllers/frame/meta.h"
#include "node/dns/plugins/kubernetes.h"

#define LABELS_MAX 5u
#define PAIRS_MAX 8192u /* of an address and a port; no message has room for so many SRV records */

struct search {
    const struct cluster_names *k;
    struct arena *arena;
    const char *host, *port, *protocol; /* NULL or "": any */
    bool wants_ports;                   /* otherwise each address comes once */
    struct cluster_found found;
};

static void add(struct search *s, struct cluster_target target)
{
    struct cluster_target *copy = arena_dup(s->arena, &target, sizeof(target));
    *(s->found.n++ == 0 ? &s->found.first : &s->found.last->next) = copy;
    s->found.last = copy;
    s->found.exists = true;
}

static bool is_exposed(const struct cluster_names *k, const char *name)
{
    const struct val *namespace = cached_get(&k->view->cache, KUBE_RESOURCE(namespaces), "", name);
    return namespace != NULL && (k->namespaces == NULL || str_in(name, k->namespaces)) &&
           (k->namespace_labels.n_terms == 0 ||
            selector_matches(&k->namespace_labels, meta_labels(namespace)));
}

static bool is_ready(const struct val *endpoint)
{
    return val_bool_or(endpoint, "conditions.ready", true);
}

static bool matches(const char *wanted, const struct val *port, const char *field)
{
    return wanted == NULL || wanted[0] == '\0' || strcasecmp(wanted, val_str(port, field)) == 0;
}

static const char *host_of(const struct cluster_names *k, struct arena *a,
                           const struct cluster_target *target)
{
    const char *name = val_str(target->endpoint, "hostname");
    if (name[0] == '\0' && k->endpoint_pod_names) {
        name = val_str(target->endpoint, "targetRef.name");
    }
    if (name[0] != '\0') {
        return name;
    }
    char *dashed = str_copy(a, ip_text(a, &target->ip));
    for (char *c = strpbrk(dashed, ".:"); c != NULL; c = strpbrk(c, ".:")) {
        *c = '-';
    }
    return str_ends(dashed, "-") ? str_printf(a, "%s0", dashed) : dashed;
}

/* The numbers of the ports that the question asks for. A list without ports stands for port 0. */
static const struct val *numbers_of(const struct search *s, const struct val *ports)
{
    struct val *numbers = val_new_list(s->arena);
    if (val_first(ports) == NULL && s->port == NULL) {
        val_push(numbers, val_new_int(s->arena, 0));
    }
    VAL_EACH (port, ports) {
        if (matches(s->port, port, "name") && matches(s->protocol, port, "protocol")) {
            val_push(numbers, val_new_int(s->arena, val_int(port, "port")));
            if (!s->wants_ports) {
                break;
            }
        }
    }
    return numbers;
}

static void add_addresses(struct search *s, struct cluster_target target,
                          const struct val *addresses, const struct val *numbers)
{
    VAL_EACH (address, addresses) {
        if (!ip_parse(val_slice(address, ""), &target.ip) ||
            (s->host != NULL && !str_eq(s->host, host_of(s->k, s->arena, &target)))) {
            continue;
        }
        VAL_EACH (number, numbers) {
            if (s->wants_ports && s->found.n >= PAIRS_MAX) {
                return;
            }
            target.port = number->integer;
            add(s, target);
        }
    }
}

static struct objects slices_of(const struct cluster_names *k, const struct val *service)
{
    return k->address.wants_slices ? dns_view_slices(k->view, service) : (struct objects){0};
}

static bool has_ready_endpoint(struct objects slices)
{
    OBJECTS_EACH (slice, slices) {
        VAL_EACH (endpoint, val_at(slice, "endpoints")) {
            if (is_ready(endpoint)) {
                return true;
            }
        }
    }
    return false;
}

/* Returns whether the Service has any. A balancer with only a host name is an alias. */
static bool add_external(struct search *s, struct cluster_target target, const struct val *service)
{
    struct val *addresses = val_new_list(s->arena);
    const char *hostname = NULL;
    VAL_EACH (address, val_at(service, "spec.externalIPs")) {
        words_add(s->arena, addresses, val_str(address, ""));
    }
    VAL_EACH (ingress, val_at(service, "status.loadBalancer.ingress")) {
        if (val_has(ingress, "ip")) {
            words_add(s->arena, addresses, val_str(ingress, "ip"));
        } else if (hostname == NULL) {
            hostname = val_get_str(ingress, "hostname");
        }
    }
    add_addresses(s, target, addresses, numbers_of(s, val_at(service, "spec.ports")));
    if (addresses->len == 0 && hostname != NULL && s->host == NULL && s->port == NULL) {
        s->found.alias = dns_name_parse(s->arena, hostname);
        s->found.exists = s->found.alias != NULL;
    }
    return addresses->len > 0 || hostname != NULL;
}

static void find_service(struct search *s, const char *namespace, const char *name)
{
    const struct val *service =
        cached_get(&s->k->view->cache, KUBE_RESOURCE(services), namespace, name);
    const struct val *spec = val_get(service, "spec");
    const struct val *ips = val_get(spec, "clusterIPs");
    struct cluster_target target = {.namespace = namespace, .service = name};
    bool wants_endpoints = service != NULL && (s->host != NULL || val_contains(ips, "None"));
    if (s->k->is_external &&
        (add_external(s, target, service) || !s->k->shows_headless || !wants_endpoints)) {
        return;
    }
    if (val_str_is(spec, "type", "ExternalName")) {
        if (s->host == NULL && s->port == NULL &&
            !ip_parse(val_slice(spec, "externalName"), &target.ip)) {
            s->found.alias = dns_name_parse(s->arena, val_str(spec, "externalName"));
            s->found.exists = s->found.alias != NULL;
        }
    } else if (wants_endpoints) {
        OBJECTS_EACH (slice, slices_of(s->k, service)) {
            const struct val *numbers = numbers_of(s, val_at(slice, "ports"));
            VAL_EACH (endpoint, val_at(slice, "endpoints")) {
                target.endpoint = endpoint;
                add_addresses(s, target, is_ready(endpoint) ? val_at(endpoint, "addresses") : NULL,
                              numbers);
            }
        }
    } else if (!s->k->hides_empty_services || has_ready_endpoint(slices_of(s->k, service))) {
        add_addresses(s, target, ips, numbers_of(s, val_get(spec, "ports")));
    }
}

static bool parse_dashed(struct arena *a, const char *label, char separator, struct ip *out)
{
    char *text = str_copy(a, label);
    for (char *c = strchr(text, '-'); c != NULL; c = strchr(c, '-')) {
        *c = separator;
    }
    return ip_parse(slice_str(text), out) && !out->leading_zeros;
}

static void find_pod(struct search *s, const char *namespace, const char *label)
{
    struct cluster_target target = {0};
    if (!parse_dashed(s->arena, label, '.', &target.ip) &&
        !parse_dashed(s->arena, label, ':', &target.ip)) {
        return;
    }
    bool believed = !s->k->address.wants_pods;
    OBJECTS_EACH (pod, dns_view_at(s->k->view, DNS_PODS, &target.ip)) {
        believed = believed || str_eq(meta_namespace(pod), namespace);
    }
    if (believed) {
        add(s, target);
    }
}

struct cluster_found cluster_find_name(const struct cluster_names *k, struct arena *a,
                                       struct slice labels, bool wants_ports)
{
    const char *part[LABELS_MAX] = {0}; /* from the right */
    size_t n = 0;
    char *text = str_of_slice(a, labels);
    if (k->is_external) {
        part[n++] = "svc";
    }
    for (size_t end = labels.len; end > 0; n++) {
        if (n == LABELS_MAX) {
            return (struct cluster_found){0};
        }
        text[--end] = '\0';
        const char *dot = memrchr(text, '.', end);
        part[n] = dot != NULL ? dot + 1 : text;
        end = (size_t)(part[n] - text);
    }
    struct search s = {
        .k = k, .arena = a, .host = n == 4 ? part[3] : NULL, .wants_ports = wants_ports};
    if (n == LABELS_MAX) {
        s.protocol = part[3] + (part[3][0] == '_');
        s.port = part[4] + (part[4][0] == '_');
    }
    bool is_pod = n > 0 && str_eq(part[0], "pod");
    bool is_service = n > 0 && str_eq(part[0], "svc");
    if (n < 2) {
        s.found.exists = n == 0 || is_pod || is_service;
    } else if (!(is_service || (is_pod && k->has_pod_names)) || !is_exposed(k, part[1])) {
        s.found.exists = false;
    } else if (n == 2) {
        s.found.exists = true;
    } else if (is_pod) {
        find_pod(&s, part[1], part[2]);
    } else {
        find_service(&s, part[1], part[2]);
    }
    return s.found;
}

static void add_endpoints_at(struct search *s, const struct val *slice, const struct ip *ip)
{
    struct cluster_target target = {.namespace = meta_namespace(slice),
                                    .service = meta_label(slice, LABEL_SERVICE_NAME)};
    VAL_EACH (endpoint, val_at(slice, "endpoints")) {
        target.endpoint = endpoint;
        VAL_EACH (address, is_ready(endpoint) ? val_at(endpoint, "addresses") : NULL) {
            if (ip_parse(val_slice(address, ""), &target.ip) && ip_cmp(&target.ip, ip) == 0) {
                add(s, target);
            }
        }
    }
}

struct cluster_found cluster_find_address(const struct cluster_names *k, struct arena *a,
                                          const struct ip *ip)
{
    struct search s = {.k = k, .arena = a};
    struct objects services =
        k->is_external ? dns_view_at_external(k->view, ip) : dns_view_at(k->view, DNS_SERVICES, ip);
    if (services.n > 0 && is_exposed(k, meta_namespace(services.items[0]))) {
        add(&s, (struct cluster_target){.namespace = meta_namespace(services.items[0]),
                                        .service = meta_name(services.items[0])});
        return s.found;
    }
    struct objects slices = dns_view_at(k->view, DNS_SLICES, ip);
    for (size_t i = 0; i < slices.n && k->address.wants_slices && !k->is_external; i++) {
        if (is_exposed(k, meta_namespace(slices.items[i]))) {
            add_endpoints_at(&s, slices.items[i], ip);
        }
    }
    return s.found;
}

struct cluster_found cluster_find_servers(const struct cluster_names *k, struct arena *a)
{
    struct search own = {.k = k, .arena = a};
    struct search s = own;
    add_addresses(&own, (struct cluster_target){0}, k->view->own_addresses, numbers_of(&own, NULL));
    for (const struct cluster_target *t = own.found.first; t != NULL; t = t->next) {
        OBJECTS_EACH (slice, dns_view_at(k->view, DNS_SLICES, &t->ip)) {
            find_service(&s, meta_namespace(slice), meta_label(slice, LABEL_SERVICE_NAME));
        }
    }
    own.found.exists = true;
    s.found.alias = NULL;
    return s.found.n > 0 ? s.found : own.found;
}

const char *cluster_target_name(const struct cluster_names *k, struct arena *a,
                                const struct cluster_target *target, const char *zone)
{
    const char *name = str_printf(a, "%s.%s.%s%s", target->service, target->namespace,
                                  k->is_external ? "" : "svc.", zone);
    return target->endpoint != NULL ? str_printf(a, "%s.%s", host_of(k, a, target), name) : name;
}
