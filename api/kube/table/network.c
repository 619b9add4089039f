/* network.c - the tables of services, endpoints and the networking group. */
#include "api/kube/object/status.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "api/kube/table/column.h"

static void show(const struct cell *c, struct val *shown, const char *text)
{
    if (shown->len < CELL_ITEMS_SHOWN) {
        words_add(c->arena, shown, text);
    }
}

static const char *balancer_addresses(const struct cell *c)
{
    struct val *addresses = val_new_list(c->arena);
    VAL_EACH (entry, val_at(c->object, "status.loadBalancer.ingress")) {
        words_add(c->arena, addresses,
                  cell_first_of(val_str(entry, "ip"), val_str(entry, "hostname")));
    }
    return cell_join_set(c->arena, addresses);
}

static const char *external_addresses(const struct cell *c)
{
    if (val_str_is(c->v, "spec.type", "ExternalName")) {
        return val_str(c->v, "spec.externalName");
    }
    const char *given = words_join(c->arena, val_at(c->v, "spec.externalIPs"), ",");
    if (!val_str_is(c->v, "spec.type", "LoadBalancer")) {
        return cell_first_of(given, NONE);
    }
    const char *assigned = balancer_addresses(c);
    if (*assigned != '\0' && *given != '\0') {
        return str_printf(c->arena, "%s,%s", assigned, given);
    }
    return cell_first_of(assigned, cell_first_of(given, "<pending>"));
}

static const char *service_ports(const struct cell *c)
{
    struct bytes text = {0};
    VAL_EACH (port, c->v) {
        bytes_printf(&text, "%" PRId64, val_int(port, "port"));
        if (val_int(port, "nodePort") > 0) {
            bytes_printf(&text, ":%" PRId64, val_int(port, "nodePort"));
        }
        bytes_printf(&text, "/%s%s", val_str(port, "protocol"), port->next != NULL ? "," : "");
    }
    return str_take_bytes(c->arena, &text);
}

static const struct column services[] = {
    NAME_COLUMN,
    {"Type", .path = "spec.type"},
    {"Cluster-IP", "spec.clusterIP", .empty = NONE},
    {"External-IP", .text = external_addresses},
    {"Port(s)", "spec.ports", .text = service_ports, .empty = NONE},
    AGE_COLUMN,
    {"Selector", "spec.selector", .text = cell_labels, WIDE},
    {0},
};

static const char *with_port(struct arena *a, const char *ip, const struct val *port)
{
    return port != NULL ? str_host_port(a, ip, val_int(port, "port")) : ip;
}

/* Each ready address with each port. */
static const char *subset_addresses(const struct cell *c)
{
    struct val *shown = val_new_list(c->arena);
    size_t n_all = 0;
    VAL_EACH (subset, c->v) {
        size_t n_addresses = val_count(subset, "addresses");
        size_t n_ports = val_count(subset, "ports");
        size_t n = n_addresses * (n_ports > 0 ? n_ports : 1);
        for (size_t i = 0; i < n && shown->len < CELL_ITEMS_SHOWN; i++) {
            const struct val *address = val_index(val_at(subset, "addresses"), i % n_addresses);
            const struct val *port = val_index(val_at(subset, "ports"), i / n_addresses);
            show(c, shown, with_port(c->arena, val_str(address, "ip"), port));
        }
        n_all += n;
    }
    return val_first(c->v) != NULL ? cell_join_some(c->arena, shown, ",", n_all) : NONE;
}

static const struct column endpoints[] = {
    NAME_COLUMN,
    {"Endpoints", "subsets", .text = subset_addresses},
    AGE_COLUMN,
    {0},
};

static const char *slice_ports(const struct cell *c)
{
    struct val *shown = val_new_list(c->arena);
    VAL_EACH (port, c->v) {
        show(c, shown,
             cell_first_of(cell_text_of(c->arena, val_at(port, "port")), val_str(port, "name")));
    }
    return cell_join_some(c->arena, shown, ",", val_count(c->v, ""));
}

static const char *slice_addresses(const struct cell *c)
{
    struct val *shown = val_new_list(c->arena);
    size_t n_all = 0;
    VAL_EACH (endpoint, c->v) {
        VAL_EACH (address, val_at(endpoint, "addresses")) {
            show(c, shown, val_str(address, ""));
            n_all++;
        }
    }
    return cell_join_some(c->arena, shown, ",", n_all);
}

static const struct column slices[] = {
    NAME_COLUMN,
    {"AddressType", .path = "addressType"},
    {"Ports", "ports", .text = slice_ports, .empty = UNSET},
    {"Endpoints", "endpoints", .text = slice_addresses, .empty = UNSET},
    AGE_COLUMN,
    {0},
};

static const char *ingress_hosts(const struct cell *c)
{
    struct val *shown = val_new_list(c->arena);
    VAL_EACH (rule, c->v) {
        if (shown->len == CELL_ITEMS_SHOWN) {
            return cell_join_some(c->arena, shown, ",", c->v->len);
        }
        if (val_has(rule, "host")) {
            show(c, shown, val_str(rule, "host"));
        }
    }
    return words_join(c->arena, shown, ",");
}

static const char *ingress_ports(const struct cell *c)
{
    return val_first(c->v) != NULL ? "80, 443" : "80";
}

static const struct column ingresses[] = {
    NAME_COLUMN,
    {"Class", "spec.ingressClassName", .empty = NONE},
    {"Hosts", "spec.rules", .text = ingress_hosts, .empty = "*"},
    {"Address", "status.loadBalancer", .text = balancer_addresses},
    {"Ports", "spec.tls", .text = ingress_ports},
    AGE_COLUMN,
    {0},
};

static const char *class_parameters(const struct cell *c)
{
    const char *kind = kube_qualified(c->arena, val_str(c->v, "kind"), val_str(c->v, "apiGroup"));
    return c->v != NULL ? str_printf(c->arena, "%s/%s", kind, val_str(c->v, "name")) : NONE;
}

static const struct column ingress_classes[] = {
    {"Name", .text = cell_class_name, .argument = ANNOTATION_DEFAULT_INGRESS_CLASS,
     .format = "name"},
    {"Controller", .path = "spec.controller"},
    {"Parameters", "spec.parameters", .text = class_parameters},
    AGE_COLUMN,
    {0},
};

static const char *address_parent(const struct cell *c)
{
    const char *resource =
        kube_qualified(c->arena, val_str(c->v, "resource"), val_str(c->v, "group"));
    return str_printf(c->arena, "%s/%s%s%s", str_lower(c->arena, resource),
                      val_str(c->v, "namespace"), val_has(c->v, "namespace") ? "/" : "",
                      val_str(c->v, "name"));
}

static const struct column ip_addresses[] = {
    NAME_COLUMN,
    {"ParentRef", "spec.parentRef", .text = address_parent},
    {"", "metadata.creationTimestamp", .text = cell_age},
    {0},
};

static const struct column policies[] = {
    NAME_COLUMN,
    {"Pod-Selector", "spec.podSelector", .text = cell_selector},
    AGE_COLUMN,
    {0},
};

static const struct column ranges[] = {
    NAME_COLUMN,
    {"CIDRs", "spec.cidrs", .text = cell_list},
    AGE_COLUMN,
    {0},
};

const struct kube_table kube_network_tables[] = {
    {"", "Service", .columns = services},
    {"", "Endpoints", .columns = endpoints},
    {"discovery.k8s.io", "EndpointSlice", .columns = slices},
    {"networking.k8s.io", "Ingress", .columns = ingresses},
    {"networking.k8s.io", "IngressClass", .columns = ingress_classes},
    {"networking.k8s.io", "IPAddress", .columns = ip_addresses},
    {"networking.k8s.io", "NetworkPolicy", .columns = policies},
    {"networking.k8s.io", "ServiceCIDR", .columns = ranges},
    {0},
};
