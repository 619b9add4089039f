/* port_rules.c - see port_rules.h. */
#include "node/kubelet/network/port_rules.h"

#include <netinet/in.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "base/linked.h"
#include "node/kubelet/network/pod_network.h"

#define LOOPBACK "127.0.0.0/8"

/* Only the host itself may use a loopback address. A pod's link that carries such connections has
 * route_localnet, so the chain `loopback` drops its packets for 127.0.0.0/8. The replies
 * pass it before they get their loopback address back. IPv6 cannot route from ::1 at all.
 * The translation comes after that of DNS and of Services, and before NetworkPolicy. */
#define FIXED_CHAINS                                                                               \
    "chain loopback {\ntype filter hook prerouting priority -300;\n"                               \
    "iifname \"" POD_NETWORK_LINKS "\" ip daddr " LOOPBACK " drop\n"                               \
    "iifname \"" POD_NETWORK_LINKS "\" ip saddr " LOOPBACK " drop\n}\n"                            \
    "chain from-others {\ntype nat hook prerouting priority -100;\n"                               \
    "ip daddr " LOOPBACK " return\nip6 daddr ::1 return\nfib daddr type local jump ports\n}\n"     \
    "chain from-host {\ntype nat hook output priority -100;\n"                                     \
    "ip6 daddr ::1 return\nfib daddr type local jump ports\n}\n"

static const struct {
    const char *name, *word;
    uint8_t number;
} protocols[] = {
    {"TCP", "tcp", IPPROTO_TCP}, {"UDP", "udp", IPPROTO_UDP}, {"SCTP", "sctp", IPPROTO_SCTP}};

static size_t protocol_index(const struct port_rule *rule)
{
    size_t i = 0;
    while (protocols[i].number != rule->protocol) {
        i++;
    }
    return i;
}

static bool read_port(const struct val *port, const char *name, uint16_t *out)
{
    int64_t number = val_int(port, name);
    *out = (uint16_t)number;
    return number > 0 && number <= UINT16_MAX;
}

/* Append the rule for a PortMapping and a pod's address, if they give one. */
static void add_rule(struct port_rules *rules, const char *uid, const struct val *port,
                     struct slice address)
{
    struct port_rule rule = {.uid = uid};
    const char *name = val_has(port, "protocol") ? val_str(port, "protocol") : "TCP";
    for (size_t i = 0; i < ARRAY_LEN(protocols); i++) {
        rule.protocol = str_eq(name, protocols[i].name) ? protocols[i].number : rule.protocol;
    }
    if (rule.protocol == 0 || !read_port(port, "host_port", &rule.host.port) ||
        !read_port(port, "container_port", &rule.pod.port) || !ip_parse(address, &rule.pod.ip)) {
        return;
    }
    struct slice host = val_slice(port, "host_ip");
    rule.host.ip.len = rule.pod.ip.len;
    if (host.len == 0 || (ip_parse(host, &rule.host.ip) && rule.host.ip.len == rule.pod.ip.len)) {
        rules->items[rules->n++] = rule;
    }
}

static int compare_ends(const struct flow_end *x, const struct flow_end *y)
{
    return x->port != y->port ? x->port - y->port : ip_cmp(&x->ip, &y->ip);
}

/* Of rules with one port, that for all addresses comes last. */
static int compare_rules(const void *left, const void *right)
{
    const struct port_rule *x = left;
    const struct port_rule *y = right;
    int order = x->host.port - y->host.port;
    order = order != 0 ? order : x->protocol - y->protocol;
    order = order != 0 ? order : ip_cmp(&y->host.ip, &x->host.ip);
    order = order != 0 ? order : compare_ends(&x->pod, &y->pod);
    return order != 0 ? order : strcmp(x->uid, y->uid);
}

static bool takes_same_port(const struct port_rule *x, const struct port_rule *y)
{
    return x->protocol == y->protocol && compare_ends(&x->host, &y->host) == 0;
}

/* A rule of a pod that is not known yields to the address and the ports of one that is. */
static bool is_kept(const struct port_rule *rule, struct port_rules known,
                    const struct port_owner *owners, bool has_all)
{
    bool may_run = !has_all;
    LINKED_EACH (owner, owners) {
        if (str_eq(owner->uid, rule->uid)) {
            may_run = owner->is_unknown;
        }
        VAL_EACH (entry, owner->is_unknown ? NULL : owner->addresses) {
            struct ip ip;
            if (ip_parse(val_slice(entry, "ip"), &ip) && ip_cmp(&ip, &rule->pod.ip) == 0) {
                return false;
            }
        }
    }
    for (size_t i = 0; may_run && i < known.n; i++) {
        may_run = !takes_same_port(rule, &known.items[i]);
    }
    return may_run;
}

struct port_rules port_rules_plan(struct arena *a, struct port_rules before,
                                  const struct port_owner *owners, bool has_all)
{
    size_t n_max = before.n + 1;
    LINKED_EACH (owner, owners) {
        n_max += val_count(owner->ports, "") * val_count(owner->addresses, "");
    }
    struct port_rules rules = {.items = xarena_calloc(a, n_max, sizeof(*rules.items))};
    LINKED_EACH (owner, owners) {
        VAL_EACH (entry, owner->is_unknown ? NULL : owner->addresses) {
            const char *uid = str_copy(a, owner->uid);
            VAL_EACH (port, owner->ports) {
                add_rule(&rules, uid, port, val_slice(entry, "ip"));
            }
        }
    }
    const struct port_rules known = rules;
    for (size_t i = 0; i < before.n; i++) {
        if (is_kept(&before.items[i], known, owners, has_all)) {
            rules.items[rules.n++] = before.items[i];
        }
    }
    qsort(rules.items, rules.n, sizeof(*rules.items), compare_rules);
    return rules;
}

/* The first reservation from `from` on that the rule would take, or NULL. */
static const struct reserved_port *next_taken(const struct port_rule *rule,
                                              const struct reserved_port *from)
{
    return reserved_find(&(struct reserved_ports){.first = from}, &rule->host.ip,
                         protocols[protocol_index(rule)].name, rule->host.port);
}

const char *port_rules_conflict(struct arena *a, struct port_rules rules, const char *uid,
                                const struct reserved_ports *reserved)
{
    for (size_t i = 0; i < rules.n && reserved != NULL; i++) {
        const struct reserved_port *taken = next_taken(&rules.items[i], reserved->first);
        if (taken != NULL && str_eq(rules.items[i].uid, uid)) {
            return str_printf(a, "host port %s/%u of %s is not published: it is reserved for %s",
                              taken->protocol, taken->port, ip_text(a, &taken->address),
                              taken->owner);
        }
    }
    return NULL;
}

/* A pod that calls its own port would answer itself directly, so that connection is masqueraded. */
const char *port_rules_table(struct arena *a, struct port_rules rules,
                             const struct reserved_ports *reserved)
{
    struct bytes ports = {0};
    struct bytes hairpins = {0};
    struct dict pods = {.arena = a};
    for (const struct port_rule *r = rules.items; r != NULL && r < rules.items + rules.n; r++) {
        bool ipv6 = r->pod.ip.len == 16;
        const char *ip = ipv6 ? "ip6" : "ip";
        const char *pod = ip_text(a, &r->pod.ip);
        for (const struct reserved_port *taken =
                 next_taken(r, reserved != NULL ? reserved->first : NULL);
             taken != NULL; taken = next_taken(r, taken->next)) {
            bytes_printf(&ports, "%s daddr %s %s dport %u return\n", ip,
                         ip_text(a, &taken->address), protocols[protocol_index(r)].word,
                         r->host.port);
        }
        if (ip_is_unspecified(&r->host.ip)) {
            bytes_printf(&ports, "meta nfproto %s", ipv6 ? "ipv6" : "ipv4");
        } else {
            bytes_printf(&ports, "%s daddr %s", ip, ip_text(a, &r->host.ip));
        }
        bytes_printf(&ports, " %s dport %u dnat %s to %s\n", protocols[protocol_index(r)].word,
                     r->host.port, ip, str_host_port(a, pod, r->pod.port));
        if (dict_add(&pods, slice_str(pod))) {
            bytes_printf(&hairpins, "%s saddr %s %s daddr %s masquerade\n", ip, pod, ip, pod);
        }
    }
    return rules.n == 0 ? ""
                        : str_printf(a,
                                     "chain ports {\n%s}\n" FIXED_CHAINS
                                     "chain sources {\ntype nat hook postrouting priority 100;\n"
                                     "oifname != \"" POD_NETWORK_LINKS "\" return\n"
                                     "ip saddr " LOOPBACK " masquerade\n%s}\n",
                                     str_take_bytes(a, &ports), str_take_bytes(a, &hairpins));
}

bool port_rule_serves_loopback(const struct port_rule *rule)
{
    const struct ip *host = &rule->host.ip;
    return host->len == 4 && (ip_is_unspecified(host) || ip_is_loopback(host));
}

bool port_rules_lead_to(struct port_rules rules, const struct ip *pod)
{
    for (size_t i = 0; i < rules.n; i++) {
        if (ip_cmp(&rules.items[i].pod.ip, pod) == 0) {
            return true;
        }
    }
    return false;
}

/* The first rule that a flow's first packet would meet; NULL if there is none. */
static const struct port_rule *rule_for(struct port_rules rules, const struct flow *flow)
{
    for (size_t i = 0; i < rules.n; i++) {
        const struct flow_end *host = &rules.items[i].host;
        if (rules.items[i].protocol == flow->protocol && host->port == flow->asked.port &&
            host->ip.len == flow->asked.ip.len &&
            (ip_is_unspecified(&host->ip) || ip_cmp(&host->ip, &flow->asked.ip) == 0)) {
            return &rules.items[i];
        }
    }
    return NULL;
}

/* A TCP connection to a program of the host may go on. Other flows last while the client sends. */
bool port_rules_end_flow(struct port_rules before, struct port_rules after, const struct flow *flow,
                         bool is_local, const struct reserved_ports *reserved)
{
    const struct port_rule *now = is_local ? rule_for(after, flow) : NULL;
    if (now != NULL && reserved_find(reserved, &flow->asked.ip, protocols[protocol_index(now)].name,
                                     flow->asked.port) != NULL) {
        now = NULL;
    }
    if (now != NULL && compare_ends(&now->pod, &flow->reached) == 0) {
        return false;
    }
    const struct port_rule *former = is_local ? rule_for(before, flow) : NULL;
    return (now != NULL && flow->protocol != IPPROTO_TCP) ||
           (former != NULL && compare_ends(&former->pod, &flow->reached) == 0);
}

const char *port_rules_encode(struct arena *a, struct port_rules rules)
{
    struct val *list = val_new_list(a);
    for (size_t i = 0; i < rules.n; i++) {
        const struct port_rule *rule = &rules.items[i];
        struct val *port = val_push(list, val_new_map(a));
        val_set_str(a, port, "uid", rule->uid);
        val_set_str(a, port, "protocol", protocols[protocol_index(rule)].name);
        val_set_str(a, port, "host_ip", ip_text(a, &rule->host.ip));
        val_set_int(a, port, "host_port", rule->host.port);
        val_set_str(a, port, "ip", ip_text(a, &rule->pod.ip));
        val_set_int(a, port, "container_port", rule->pod.port);
    }
    return kube_json_text(a, list);
}

struct port_rules port_rules_decode(struct arena *a, struct slice text)
{
    const char *error = NULL;
    const struct val *list = kube_json_parse(a, text, &error);
    struct port_rules rules = {.items =
                                   xarena_calloc(a, val_count(list, "") + 1, sizeof(*rules.items))};
    VAL_EACH (port, val_is(list, VAL_LIST) ? list : NULL) {
        add_rule(&rules, val_str(port, "uid"), port, val_slice(port, "ip"));
    }
    return rules;
}
