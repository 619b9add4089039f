/* plan.c - from policies to chains. For each direction:
 *
 *   hook ──map by the pod's address──► pod ──► policy ──set of peers──► [ports ──►] accept
 *                                       └──► drop
 *
 * Egress and ingress have a base chain each, so a packet has to pass both. They come after
 * destination NAT and before masquerading. What the node itself sends passes neither.
 */
#include "api/kube/object/json.h"
#include "api/kube/object/selector.h"
#include "node/netpol/internal.h"

#define OWNER ""           /* of all chains */
#define NAME_BYTES_MAX 99u /* of an object's name within a chain's; over: the UID stands for it */
#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyz0123456789-."
#define DNS_PORT 53
/* A routed packet has lost a hop, so this lets nothing leave its link. */
#define NEIGHBOR_DISCOVERY "icmpv6 type 133-136 ip6 hoplimit 255 accept\n"

struct direction {
    const char *name, *type, *peers; /* in the API */
    const char *own, *other;         /* the pod's and the peer's address in a packet */
};
static const struct direction ingress = {"ingress", "Ingress", "from", "daddr", "saddr"};
static const struct direction egress = {"egress", "Egress", "to", "saddr", "daddr"};

/* One direction in one address family. */
struct plan {
    struct netpol_model *m;
    struct arena *a;
    const struct svc_family *family;
    const struct direction *direction;
    struct dict planned; /* the chains of policies */
    struct dict *shares; /* of all directions and families; see netpol_group_use */
};

/* What the rules of a policy that have equal ports share. */
struct way {
    const char *verdict; /* for a packet of one of their peers */
    struct val *blocks;  /* a list of their ipBlocks */
};

static void claim(const struct plan *p, struct ruleset_item item)
{
    item.family = p->family->nft;
    ruleset_claim(p->m->rules, OWNER, &item);
}

/* Takes the rules, and returns the verdict that calls the chain. `head` may be NULL. */
static const char *claim_chain(const struct plan *p, const char *name, const char *head,
                               struct bytes *rules)
{
    const char *text = str_take_bytes(p->a, rules);
    claim(p,
          (struct ruleset_item){.kind = RULESET_CHAIN, .name = name, .head = head, .text = text});
    return str_printf(p->a, "jump %s", name);
}

static bool is_ipv6(const struct plan *p)
{
    return p->family != &svc_families[0];
}

static struct netpol_query query_of(const char *namespace, const struct val *peer)
{
    const struct val *namespaces = val_at(peer, "namespaceSelector");
    return (struct netpol_query){.namespace = namespaces == NULL ? namespace : NULL,
                                 .namespace_selector = namespaces,
                                 .pod_selector = val_at(peer, "podSelector")};
}

/* --- the node's name server --- */

static bool block_contains(const struct val *block, const char *address)
{
    struct ip ip;
    struct cidr range;
    return ip_parse(slice_str(address), &ip) && cidr_parse(val_slice(block, "cidr"), &range) &&
           cidr_contains(&range, &ip) && !svc_ranges_contain(val_at(block, "except"), address);
}

static bool names_name_server(const struct plan *p, const char *namespace, const struct val *peers)
{
    struct val *labels = val_new_map(p->a);
    val_add_nonempty(p->a, labels, "k8s-app", "kube-dns");
    VAL_EACH (peer, peers) {
        struct netpol_query query = query_of(namespace, peer);
        if (val_has(peer, "ipBlock")
                ? block_contains(val_at(peer, "ipBlock"),
                                 p->m->settings->dns_addresses[is_ipv6(p)]) ||
                      block_contains(val_at(peer, "ipBlock"),
                                     p->m->settings->dns_gateways[is_ipv6(p)])
                : netpol_query_matches(p->m, &query, NETPOL_DNS_NAMESPACE, labels)) {
            return true;
        }
    }
    return val_first(peers) == NULL;
}

static bool names_dns_port(const struct val *ports, const char *protocol, const char *name)
{
    VAL_EACH (port, ports) {
        const char *own = netpol_protocol(port);
        int64_t first = val_int(port, "port");
        if (own != NULL && str_eq(own, protocol) &&
            (!val_has(port, "port") || val_str_is(port, "port", name) ||
             (first <= DNS_PORT && val_int_or(port, "endPort", first) >= DNS_PORT))) {
            return true;
        }
    }
    return val_first(ports) == NULL;
}

/* It is in no set, because its address leads to every other port of the host as well. */
static void allow_name_server(const struct plan *p, const char *namespace, const struct val *rule,
                              struct bytes *out)
{
    static const char *const ports[][2] = {{"udp", "dns"}, {"tcp", "dns-tcp"}};
    const struct netpol_settings *settings = p->m->settings;
    for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
        if (names_dns_port(val_at(rule, "ports"), ports[i][0], ports[i][1]) &&
            names_name_server(p, namespace, val_at(rule, "to"))) {
            bytes_printf(out, "%s daddr %s meta l4proto %s th dport %u accept\n", p->family->nft,
                         settings->dns_addresses[is_ipv6(p)], ports[i][0], settings->dns_port);
        }
    }
}

/* --- policies; a part that cannot be read allows nothing --- */

static void allow_port(const struct plan *p, const char *namespace, const struct val *port,
                       struct bytes *out)
{
    const char *protocol = netpol_protocol(port);
    int64_t first = val_int(port, "port");
    int64_t last = val_int_or(port, "endPort", first);
    if (protocol == NULL) {
        return;
    }
    if (!val_has(port, "port")) {
        bytes_printf(out, "meta l4proto %s accept\n", protocol);
    } else if (!val_str_is(port, "port", "")) { /* a name means what the receiving pod says */
        const struct netpol_query query = {.namespace = p->direction == &ingress ? namespace : NULL,
                                           .local = p->direction == &ingress,
                                           .port = val_str(port, "port"),
                                           .protocol = protocol};
        const char *set = netpol_group_use(p->m, p->a, p->shares, namespace, &query);
        if (set != NULL) {
            bytes_printf(out, "meta l4proto %s %s daddr . th dport @%s accept\n", protocol,
                         p->family->nft, set);
        }
    } else if (first > 0 && first <= last && last <= UINT16_MAX) {
        bytes_printf(out, "meta l4proto %s th dport %d%s accept\n", protocol, (int)first,
                     last > first ? str_printf(p->a, "-%d", (int)last) : "");
    }
}

/* The ports have their own chain, so the rules grow with the sum of peers and ports. `ways` is a dict
 * of the policy's struct way, by their ports. */
static struct way *way_of(const struct plan *p, const char *namespace, const struct val *ports,
                          const char *chain, struct dict *ways)
{
    struct slice key = slice_str(val_first(ports) != NULL ? kube_json_text(p->a, ports) : "");
    struct way *way = dict_ensure(ways, key, sizeof(*way));
    if (way->verdict == NULL) {
        struct bytes rules = {0};
        VAL_EACH (port, ports) {
            allow_port(p, namespace, port, &rules);
        }
        way->verdict = key.len > 0 ? claim_chain(p, chain, NULL, &rules) : "accept";
        way->blocks = val_new_list(p->a);
    }
    return way;
}

static void allow_rule(const struct plan *p, const char *namespace, const struct val *rule,
                       struct way *way, struct bytes *out)
{
    const char *verdict = way->verdict;
    const struct val *peers = val_get(rule, p->direction->peers);
    if (val_first(peers) == NULL) {
        bytes_printf(out, "%s\n", verdict);
    }
    VAL_EACH (peer, peers) {
        struct netpol_query query = query_of(namespace, peer);
        if (val_has(peer, "ipBlock")) {
            val_push(way->blocks, val_clone(p->a, val_at(peer, "ipBlock")));
        } else if (query.namespace_selector != NULL || query.pod_selector != NULL) {
            const char *set = netpol_group_use(p->m, p->a, p->shares, namespace, &query);
            if (set != NULL) {
                bytes_printf(out, "%s %s @%s %s\n", p->family->nft, p->direction->other, set,
                             verdict);
            }
        }
    }
    if (p->direction == &egress) {
        allow_name_server(p, namespace, rule, out);
    }
}

/* `text` with underscores in place of what nft does not take in a name. */
static const char *plain(struct arena *a, const char *text)
{
    char *name = str_printf(a, "%.*s", (int)NAME_BYTES_MAX, text);
    for (char *c = name; *c != '\0'; c++) {
        *c = strchr(NAME_LETTERS, *c) != NULL ? *c : '_';
    }
    return name;
}

/* Returns the name of the policy's chain. */
static const char *plan_policy(struct plan *p, const struct val *policy)
{
    struct arena *a = p->a;
    const char *namespace = meta_namespace(policy);
    const char *name = meta_name(policy);
    name = str_eq(plain(a, name), name) ? name : str_printf(a, "_%s", plain(a, meta_uid(policy)));
    const char *chain = str_printf(a, "%s/%s/%s", p->direction->name, plain(a, namespace), name);
    if (dict_add(&p->planned, slice_str(chain))) {
        struct bytes rules = {0};
        struct dict ways = {.arena = a};
        unsigned n = 0;
        VAL_EACH (rule, val_get(val_at(policy, "spec"), p->direction->name)) {
            const char *ports = str_printf(a, "%s/%u", chain, n++);
            allow_rule(p, namespace, rule,
                       way_of(p, namespace, val_at(rule, "ports"), ports, &ways), &rules);
        }
        DICT_EACH_VALUE (const struct way, way, &ways) {
            const char *set = netpol_blocks_set(a, p->family, way->blocks);
            if (set != NULL) {
                bytes_printf(&rules, "%s %s %s %s\n", p->family->nft, p->direction->other, set,
                             way->verdict);
            }
        }
        claim_chain(p, chain, NULL, &rules);
    }
    return chain;
}

/* --- pods and hooks --- */

static const char *map_of(const struct plan *p)
{
    return str_printf(p->a, "%s-pods", p->direction->name);
}

static void plan_address(struct plan *p, const char *address, const struct val *pod)
{
    struct bytes rules = {0};
    struct objects policies = netpol_policies_of(p->m, p->a, pod);
    bool is_isolated = false;
    OBJECTS_EACH (policy, policies) {
        if (val_contains(val_at(policy, "spec.policyTypes"), p->direction->type)) {
            is_isolated = true;
            if (netpol_knows_labels(pod)) {
                bytes_printf(&rules, "jump %s\n", plan_policy(p, policy));
            }
        }
    }
    if (!is_isolated) {
        return;
    }
    /* A pod always reaches itself, also through a Service. */
    bytes_printf(&rules, "%s %s %s accept\ncounter drop\n", p->family->nft, p->direction->other,
                 address);
    const char *chain = str_printf(p->a, "%s-%s", p->direction->name, plain(p->a, address));
    claim(p, (struct ruleset_item){.kind = RULESET_ELEMENT,
                                   .name = map_of(p),
                                   .key = address,
                                   .text = claim_chain(p, chain, NULL, &rules)});
}

static void plan_hook(const struct plan *p, const char *hook, int priority)
{
    struct bytes rules = {0};
    bytes_printf(&rules, "ct state established,related accept\n%s%s %s vmap @%s\n",
                 is_ipv6(p) ? NEIGHBOR_DISCOVERY : "", p->family->nft, p->direction->own,
                 map_of(p));
    claim_chain(p, str_printf(p->a, "%s-%s", p->direction->name, hook),
                str_printf(p->a, "type filter hook %s priority %d; policy accept;", hook, priority),
                &rules);
}

/* Policies know a pod by its address, so it must not send with another one. */
static void plan_source_check(const struct plan *p, const char *links)
{
    struct bytes rules = {0};
    bytes_printf(&rules, "iifname != \"%s\" accept\n%sfib saddr . iif oif missing counter drop\n",
                 links, is_ipv6(p) ? NEIGHBOR_DISCOVERY "ip6 saddr fe80::/10 drop\n" : "");
    claim_chain(p, "sources", "type filter hook prerouting priority -300; policy accept;", &rules);
}

static void plan_direction(struct plan *p)
{
    const char *type = str_printf(p->a, "type %s : verdict;", p->family->address_type);
    claim(p, (struct ruleset_item){.kind = RULESET_MAP, .name = map_of(p), .head = type});
    struct objects pods = cached_list(&p->m->local, p->a, KUBE_RESOURCE(pods), "");
    OBJECTS_EACH (pod, pods) {
        VAL_EACH (entry, val_at(pod, "status.podIPs")) {
            const char *address = netpol_address(p->a, p->family, val_str(entry, "ip"));
            if (address != NULL) {
                plan_address(p, address, pod);
            }
        }
    }
}

struct objects netpol_policies_of(const struct netpol_model *m, struct arena *a,
                                  const struct val *pod)
{
    struct objects all =
        cached_list(&m->cache, a, KUBE_RESOURCE(networkpolicies), meta_namespace(pod));
    struct objects found = {.items = all.items};
    OBJECTS_EACH (policy, all) {
        const struct val *selector = val_at(policy, "spec.podSelector");
        if (selector == NULL || !netpol_knows_labels(pod) ||
            selector_object_matches(selector, meta_labels(pod))) {
            found.items[found.n++] = policy;
        }
    }
    objects_sort_by_name(found);
    return found;
}

void netpol_plan(struct netpol_model *m, struct arena *a)
{
    struct dict shares = {.arena = a};
    ruleset_release(m->rules, OWNER);
    for (size_t i = 0; i < m->n_families && netpol_model_has_policies(m); i++) {
        struct plan out = {m, a, &svc_families[i], &egress, {.arena = a}, &shares};
        struct plan in = {m, a, &svc_families[i], &ingress, {.arena = a}, &shares};
        plan_direction(&out);
        plan_direction(&in);
        plan_hook(&out, "input", 10); /* after the service proxy's refusals */
        plan_hook(&out, "forward", 10);
        plan_hook(&in, "forward", 11);
        if (m->settings->pod_links != NULL) {
            plan_source_check(&out, m->settings->pod_links);
        }
    }
}
