/* node_balancer.c - the addresses of nodes as those of LoadBalancer Services.
 *
 * The proxies translate each address and port in a Service's status, and so take that port from the
 * host. A Service therefore gets no address if one of its ports is reserved or another Service's,
 * and no address of a node that uses the port itself. The condition asks the nodes to check.
 */
#include "api/http/fields.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/well_known.h"
#include "controllers/frame/balancer.h"
#include "controllers/frame/links.h"
#include "controllers/frame/reserved.h"
#include "controllers/manager/all.h"
#include "controllers/manager/network/node_balancer_handover.h"

#define SERVICES KUBE_RESOURCE(services)
#define EXCLUDED_LABEL "node.kubernetes.io/exclude-from-external-load-balancers"
#define ADDRESSES_MAX 64u /* of one Service; nodes with later names are left out */
#define EVERY_PORT ""     /* the link that all Services of this controller have */
#define CONFLICT "PortConflict"

/* Links. A port is "TCP/80". */
struct balancer {
    struct dict requested_ports; /* from a port to the Services of this controller that want it */
    struct dict node_ports;      /* from a port to the Service that has it as a node port */
    struct dict host_ports;      /* from a port to the pods that have it on their host */
    struct dict slices;          /* from a Service's key */
    struct handover handover;
};

struct choice {
    const struct val *service;
    struct dict pod_ports; /* the pods by "NODE TCP/80" */
    struct dict endpoints; /* a set of "NODE IPv4", for the policy Local */
    struct val *ingress;
    const char *conflict; /* the first one; may be NULL */
    bool awaits_check;
};

typedef void link_fn(struct sync *s, struct dict *links, const char *key, const struct val *object);

static const char *port_key(struct arena *a, const struct val *port, const char *number_field)
{
    return str_printf(a, "%s/%d", val_str(port, "protocol"), (int)val_int(port, number_field));
}

static bool is_eligible(const struct val *node)
{
    return meta_condition_is(node, "Ready", "True") && !meta_is_deleting(node) &&
           meta_label(node, EXCLUDED_LABEL) == NULL;
}

/* --- conflicts on all nodes --- */

static bool serves(struct arena *a, const struct val *service, const char *key)
{
    VAL_EACH (port, val_at(val_first(val_at(service, "status.loadBalancer.ingress")), "ports")) {
        if (str_eq(port_key(a, port, "port"), key)) {
            return true;
        }
    }
    return false;
}

static bool holds(struct arena *a, const struct val *service, const char *key, const char *family)
{
    const struct val *condition = meta_condition(service, BALANCER_HELD_CONDITION);
    const char *held = val_str(condition, "message");
    return condition == NULL ? serves(a, service, key)
                             : http_list_has(held, str_printf(a, "%s/%s", key, family)) ||
                                   http_list_has(held, key);
}

/* A port of an IP family belongs to the oldest Service that holds it, or else to the oldest that
 * wants it. */
static const struct val *owner_of(struct sync *s, const struct val *service, const char *key,
                                  const char *family)
{
    const struct balancer *b = s->state;
    struct objects rivals = links_find(s, &b->requested_ports, key, SERVICES);
    objects_sort_by_age(rivals);
    const struct val *oldest = NULL;
    OBJECTS_EACH (rival, rivals) {
        if (val_contains(val_at(rival, "spec.ipFamilies"), family)) {
            if (holds(s->arena, rival, key, family)) {
                return rival;
            }
            oldest = oldest != NULL ? oldest : rival;
        }
    }
    return oldest != NULL ? oldest : service;
}

/* NULL when there is none. */
static const char *cluster_conflict(struct sync *s, const struct val *service)
{
    const struct balancer *b = s->state;
    struct arena *a = s->arena;
    VAL_EACH (port, val_at(service, "spec.ports")) {
        const char *key = port_key(a, port, "port");
        if (reserved_is_likely(NULL, val_str(port, "protocol"), val_int(port, "port"))) {
            return str_printf(a, "port %s is reserved for the hosts", key);
        }
        struct objects users = links_find(s, &b->node_ports, key, SERVICES);
        if (users.n > 0 && val_int(port, "nodePort") != val_int(port, "port")) {
            return str_printf(a, "port %s is a node port of Service %s", key,
                              meta_key(a, users.items[0]));
        }
        VAL_EACH (family, val_at(service, "spec.ipFamilies")) {
            const struct val *owner = owner_of(s, service, key, val_str(family, ""));
            if (owner != service) {
                return str_printf(a, "port %s belongs to Service %s", key, meta_key(a, owner));
            }
        }
    }
    return NULL;
}

/* --- one node --- */

static struct slice pair(struct arena *a, const char *node, const char *what)
{
    return slice_str(str_printf(a, "%s %s", node, what));
}

static void survey(struct sync *s, struct choice *c)
{
    const struct balancer *b = s->state;
    struct arena *a = s->arena;
    VAL_EACH (port, val_at(c->service, "spec.ports")) {
        const char *key = port_key(a, port, "port");
        struct objects pods = links_find(s, &b->host_ports, key, KUBE_RESOURCE(pods));
        OBJECTS_EACH (pod, pods) {
            dict_put_new(&c->pod_ports, pair(a, val_str(pod, "spec.nodeName"), key), pod);
        }
    }
    struct objects slices = links_find(s, &b->slices, s->key, KUBE_RESOURCE(endpointslices));
    OBJECTS_EACH (slice, slices) {
        VAL_EACH (endpoint, val_at(slice, "endpoints")) {
            if (val_bool_or(endpoint, "conditions.ready", true)) {
                dict_add(&c->endpoints,
                         pair(a, val_str(endpoint, "nodeName"), val_str(slice, "addressType")));
            }
        }
    }
}

/* The ports that the node is known to have free. NULL after a conflict. */
static struct val *ports_on(struct arena *a, struct choice *c, const struct val *node)
{
    const char *free_ports = meta_annotation(node, BALANCER_FREE_ANNOTATION);
    const char *taken_ports = meta_annotation(node, BALANCER_TAKEN_ANNOTATION);
    const char *kubelet_port =
        str_printf(a, "TCP/%d", (int)val_int(node, "status.daemonEndpoints.kubeletEndpoint.Port"));
    struct val *granted = val_new_list(a);
    VAL_EACH (port, val_at(c->service, "spec.ports")) {
        const char *key = port_key(a, port, "port");
        const struct val *pod = dict_get(&c->pod_ports, pair(a, meta_name(node), key));
        if (pod != NULL || str_eq(key, kubelet_port) ||
            (taken_ports != NULL && http_list_has(taken_ports, key))) {
            const char *user = pod != NULL ? str_printf(a, "pod %s", meta_key(a, pod)) : "the host";
            const char *text =
                str_printf(a, "port %s of node %s is in use by %s", key, meta_name(node), user);
            c->conflict = str_or(c->conflict, text);
            return NULL;
        }
        if (free_ports != NULL && !http_list_has(free_ports, key)) {
            c->awaits_check = true;
            continue;
        }
        struct val *entry = val_push(granted, val_new_map(a));
        val_carry(a, entry, port, "port");
        val_carry(a, entry, port, "protocol");
    }
    return granted;
}

/* The canonical text of a node's address if it suits the Service; else NULL. */
static const char *suitable(struct arena *a, const struct choice *c, const struct val *node,
                            const struct val *address)
{
    struct ip ip;
    struct ip wanted;
    if (!ip_parse(val_slice(address, "address"), &ip) || ip_is_unspecified(&ip) ||
        ip_is_loopback(&ip) || ip_is_link_local(&ip) ||
        !val_contains(val_at(c->service, "spec.ipFamilies"), ip_family(&ip))) {
        return NULL;
    }
    struct slice asked = val_slice(c->service, "spec.loadBalancerIP");
    if (asked.len > 0 && !(ip_parse(asked, &wanted) && ip_cmp(&ip, &wanted) == 0)) {
        return NULL;
    }
    bool reaches_pods = !val_str_is(c->service, "spec.externalTrafficPolicy", "Local") ||
                        dict_get(&c->endpoints, pair(a, meta_name(node), ip_family(&ip))) != NULL;
    return reaches_pods ? ip_text(a, &ip) : NULL;
}

/* Behind NAT, packets for the external address arrive with the internal one, so both are listed.
 * A node writes its own addresses, so it gets only one of each type and family. */
static void add_node(struct arena *a, struct choice *c, const struct val *node)
{
    for (const char *const *type = STRINGS("ExternalIP", "InternalIP"); *type != NULL; type++) {
        bool has_family[2] = {false, false};
        VAL_EACH (address, val_at(node, "status.addresses")) {
            bool counts = c->ingress->len < ADDRESSES_MAX && val_str_is(address, "type", *type);
            const char *ip = counts ? suitable(a, c, node, address) : NULL;
            if (ip == NULL || has_family[strchr(ip, ':') != NULL]) {
                continue;
            }
            has_family[strchr(ip, ':') != NULL] = true;
            struct val *ports = ports_on(a, c, node);
            if (val_first(ports) != NULL && val_find(c->ingress, "ip", ip) == NULL) {
                struct val *entry = val_push(c->ingress, val_new_map(a));
                val_set_str(a, entry, "ip", ip);
                val_set_str(a, entry, "ipMode", "VIP");
                val_add(entry, "ports", ports);
            }
        }
    }
}

/* --- the Service --- */

/* Fill c->ingress. Returns the condition's reason, and sets its message. */
static const char *choose(struct sync *s, struct choice *c, const char **message)
{
    if (val_count(c->service, "spec.ports") > BALANCER_PORTS_MAX) {
        *message = str_printf(s->arena, "the Service has more than %u ports", BALANCER_PORTS_MAX);
        return "TooManyPorts";
    }
    c->conflict = cluster_conflict(s, c->service);
    if (c->conflict == NULL) {
        survey(s, c);
        struct objects nodes = cached_list(s->cache, s->arena, KUBE_RESOURCE(nodes), "");
        objects_sort_by_name(nodes);
        for (size_t i = 0; i < nodes.n && c->ingress->len < ADDRESSES_MAX; i++) {
            if (is_eligible(nodes.items[i])) {
                add_node(s->arena, c, nodes.items[i]);
            }
        }
    }
    if (c->conflict != NULL) {
        *message = c->conflict;
        return CONFLICT;
    }
    if (c->ingress->len > 0) {
        *message = "the nodes serve it on their own addresses";
        return "Assigned";
    }
    *message = c->awaits_check ? "the nodes are checking whether the ports are free"
                               : "no ready node has a suitable address and, if "
                                 "externalTrafficPolicy is Local, a ready endpoint";
    return c->awaits_check ? "CheckingPorts" : "NoNodes";
}

/* A port that was served once stays the Service's while its spec has it, even without an address. */
static void record_ports(struct sync *s, const struct val *service, struct val *next)
{
    struct arena *a = s->arena;
    struct bytes held = {0};
    VAL_EACH (port, val_at(service, "spec.ports")) {
        const char *key = port_key(a, port, "port");
        VAL_EACH (entry, val_at(service, "spec.ipFamilies")) {
            const char *family = val_str(entry, "");
            if (serves(a, next, key) ||
                (holds(a, service, key, family) && owner_of(s, service, key, family) == service)) {
                bytes_printf(&held, "%s%s/%s", held.len > 0 ? "," : "", key, family);
            }
        }
    }
    if (held.len > 0) {
        meta_set_condition(a, next, s->now_us, BALANCER_HELD_CONDITION, "True", "Assigned",
                           str_take_bytes(a, &held));
    } else {
        meta_remove_condition(next, BALANCER_HELD_CONDITION);
    }
}

static void sync_service(struct sync *s)
{
    struct arena *a = s->arena;
    const struct val *service = sync_object(s, SERVICES);
    const struct val *old = meta_condition(service, BALANCER_CONDITION);
    if (!balancer_wants(service)) {
        if (old != NULL || !val_str_is(service, "spec.type", "LoadBalancer")) {
            handover_withdraw(s, service);
        }
        return;
    }
    if (handover_steps_back(s, &((struct balancer *)s->state)->handover, service)) {
        return;
    }
    struct val *next = val_clone(a, service);
    struct choice c = {
        .service = service, .pod_ports.arena = a, .endpoints.arena = a, .ingress = val_new_list(a)};
    const char *message = NULL;
    const char *reason = choose(s, &c, &message);
    val_set(a, next, "status.loadBalancer.ingress", c.ingress);
    meta_set_condition(a, next, s->now_us, BALANCER_CONDITION,
                       c.ingress->len > 0 ? "True" : "False", reason, message);
    record_ports(s, service, next);
    struct action *update = act_update(s, SERVICES, "status", service, next);
    if (update != NULL && !val_str_is(old, "message", message) &&
        !str_eq(reason, "CheckingPorts")) {
        act_on_success(s, update, service, reason, "%s", message)->type =
            str_eq(reason, "Assigned") ? "Normal" : "Warning";
    }
}

/* --- changes --- */

static void link_port(struct sync *s, link_fn *link, struct dict *links, const char *key,
                      const struct val *object)
{
    const struct balancer *b = s->state;
    link(s, links, key, object);
    links_enqueue(s, &b->requested_ports, key);
}

static void link_service(struct sync *s, link_fn *link, const struct val *service)
{
    struct balancer *b = s->state;
    bool ours = balancer_wants(service);
    link(s, &b->requested_ports, ours ? EVERY_PORT : NULL, service);
    VAL_EACH (port, val_at(service, "spec.ports")) {
        if (ours) {
            link_port(s, link, &b->requested_ports, port_key(s->arena, port, "port"), service);
        }
        if (val_int(port, "nodePort") != 0) {
            link_port(s, link, &b->node_ports, port_key(s->arena, port, "nodePort"), service);
        }
    }
    int health_port = (int)val_int(service, "spec.healthCheckNodePort");
    if (health_port != 0) {
        link_port(s, link, &b->node_ports, str_printf(s->arena, "TCP/%d", health_port), service);
    }
}

static void on_service(struct sync *s, const struct val *before, const struct val *after)
{
    link_service(s, links_remove, before);
    link_service(s, links_add, after);
    handover_observe(s, &((struct balancer *)s->state)->handover, before, after);
    if (balancer_wants(after) || handover_has_traces(after)) {
        sync_enqueue_object(s, before, after);
    }
}

static void link_pod(struct sync *s, link_fn *link, const struct val *pod)
{
    struct balancer *b = s->state;
    if (!val_has(pod, "spec.nodeName") || pod_has_ended(pod)) {
        return;
    }
    POD_EACH_CONTAINER (container, pod) {
        VAL_EACH (port, val_at(container, "ports")) {
            if (val_int(port, "hostPort") != 0) {
                link_port(s, link, &b->host_ports, port_key(s->arena, port, "hostPort"), pod);
            }
        }
    }
}

static void on_pod(struct sync *s, const struct val *before, const struct val *after)
{
    link_pod(s, links_remove, before);
    link_pod(s, links_add, after);
}

static void link_slice(struct sync *s, link_fn *link, const struct val *slice)
{
    struct balancer *b = s->state;
    const char *name = meta_label(slice, LABEL_SERVICE_NAME);
    if (name == NULL) {
        return;
    }
    const char *key = str_printf(s->arena, "%s/%s", meta_namespace(slice), name);
    const struct val *service = cached_get(s->cache, SERVICES, meta_namespace(slice), name);
    link(s, &b->slices, key, slice);
    if (balancer_wants(service) && val_str_is(service, "spec.externalTrafficPolicy", "Local")) {
        sync_enqueue(s, key);
    }
}

static void on_slice(struct sync *s, const struct val *before, const struct val *after)
{
    link_slice(s, links_remove, before);
    link_slice(s, links_add, after);
}

static void on_node(struct sync *s, const struct val *before, const struct val *after)
{
    const struct balancer *b = s->state;
    bool same = is_eligible(before) == is_eligible(after);
    for (const char *const *path =
             STRINGS("metadata.annotations", "status.addresses", "status.daemonEndpoints");
         same && *path != NULL; path++) {
        same = val_equal(val_at(before, *path), val_at(after, *path));
    }
    if (!same) {
        links_enqueue(s, &b->requested_ports, EVERY_PORT);
    }
}

static void deinit(void *state)
{
    struct balancer *b = state;
    links_clear(&b->requested_ports);
    links_clear(&b->node_ports);
    links_clear(&b->host_ports);
    links_clear(&b->slices);
    handover_deinit(&b->handover);
}

static const struct controller_watch watches[] = {
    {SERVICES, on_service},
    {KUBE_RESOURCE(nodes), on_node},
    {KUBE_RESOURCE(pods), on_pod},
    {KUBE_RESOURCE(endpointslices), on_slice},
    {0},
};

const struct controller node_balancer_controller = {
    .name = "node-load-balancer",
    .account = "service-controller",
    .off_by_default = true,
    .watches = watches,
    .sync = sync_service,
    .state_bytes = sizeof(struct balancer),
    .deinit = deinit,
};
