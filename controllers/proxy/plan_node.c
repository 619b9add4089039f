/* plan_node.c - the chains that every packet passes, and the maps that they look into. */
#include "controllers/proxy/plan.h"

/* Destination NAT has priority -100. One less comes before what iptables mode has left behind. */
static const struct {
    const char *name, *head, *rules;
} fixed_chains[] = {
    {"firewall-prerouting", "type filter hook prerouting priority -110; policy accept;",
     "ct state new jump check-source\n"},
    {"firewall-output", "type filter hook output priority -110; policy accept;",
     "ct state new jump check-source\n"},
    {"nat-prerouting", "type nat hook prerouting priority -101; policy accept;", "jump services\n"},
    {"nat-output", "type nat hook output priority -101; policy accept;", "jump services\n"},
    {"filter-input", "type filter hook input priority 0; policy accept;",
     "ct state new jump check-node-ports\nct state new jump check-endpoints\n"},
    {"filter-forward", "type filter hook forward priority 0; policy accept;",
     "ct state new jump check-endpoints\nct state new jump check-cluster-ips\n"},
    {"filter-output", "type filter hook output priority 0; policy accept;",
     "ct state new jump check-endpoints\nct state new jump check-cluster-ips\n"},
    {"nat-postrouting", "type nat hook postrouting priority 100; policy accept;",
     "jump masquerading\n"},
    /* A reset arrives at once, and the kernel does not limit its rate as that of ICMP errors. */
    {"refuse", NULL, "meta l4proto tcp reject with tcp reset\nreject\n"},
};

static void claim_set(const struct svc_plan *p, const char *name, const char *type)
{
    svc_claim(p, (struct ruleset_item){.kind = strchr(type, ':') ? RULESET_MAP : RULESET_SET,
                                       .name = name,
                                       .head = str_printf(p->arena, "type %s;", type)});
}

static void claim_sets(const struct svc_plan *p)
{
    const char *address = p->family->address_type;
    const char *by_port = "inet_proto . inet_service : verdict";
    const char *by_address = str_printf(p->arena, "%s . %s", address, by_port);
    claim_set(p, "cluster-ips", address);
    claim_set(p, "hairpins", str_printf(p->arena, "%s . %s", address, address));
    claim_set(p, "served-ips", by_address);
    claim_set(p, "unserved-ips", by_address);
    claim_set(p, "firewall-ips", by_address);
    claim_set(p, "served-ports", by_port);
    claim_set(p, "unserved-ports", by_port);
}

/* Takes the rules. */
static void claim_chain(const struct svc_plan *p, const char *name, struct bytes *rules)
{
    const char *text = str_take_bytes(p->arena, rules);
    svc_claim(p, (struct ruleset_item){.kind = RULESET_CHAIN, .name = name, .text = text});
}

static void look_up_address(const struct svc_plan *p, struct bytes *rules, const char *map)
{
    bytes_printf(rules, "%s daddr . meta l4proto . th dport vmap @%s\n", p->family->nft, map);
}

static void look_up_node_port(const struct svc_plan *p, struct bytes *rules, const char *map)
{
    const char *ip = p->family->nft;
    VAL_EACH (range, svc_node_port_ranges(p)) {
        bytes_printf(rules,
                     "%s daddr %s %s daddr != %s fib daddr type local "
                     "meta l4proto . th dport vmap @%s\n",
                     ip, range->string, ip, p->family->loopback, map);
    }
}

static void claim_translation(const struct svc_plan *p)
{
    const char *ip = p->family->nft;
    struct bytes rules = {0};
    const char *strangers = p->settings->masquerade_all ? "" : svc_pod_match(p, false);
    if (strangers != NULL) {
        bytes_printf(&rules, "%s daddr @cluster-ips %s jump mark-masquerade\n", ip, strangers);
    }
    look_up_address(p, &rules, "served-ips");
    look_up_node_port(p, &rules, "served-ports");
    claim_chain(p, "services", &rules);

    bytes_printf(&rules, "meta mark set meta mark | %#x\n", svc_mark(p));
    claim_chain(p, "mark-masquerade", &rules);

    bytes_printf(&rules,
                 "meta mark & %#x != 0 meta mark set meta mark ^ %#x masquerade fully-random\n"
                 "ct status dnat %s saddr . %s daddr @hairpins masquerade fully-random\n",
                 svc_mark(p), svc_mark(p), ip, ip);
    claim_chain(p, "masquerading", &rules);
}

static void claim_checks(const struct svc_plan *p, struct objects service_cidrs)
{
    struct bytes rules = {0};
    look_up_address(p, &rules, "firewall-ips");
    claim_chain(p, "check-source", &rules);
    look_up_address(p, &rules, "unserved-ips");
    claim_chain(p, "check-endpoints", &rules);
    look_up_node_port(p, &rules, "unserved-ports");
    claim_chain(p, "check-node-ports", &rules);

    bytes_printf(&rules, "%s daddr @cluster-ips goto refuse\n", p->family->nft);
    OBJECTS_EACH (service_cidr, service_cidrs) {
        VAL_EACH (text, val_at(service_cidr, "spec.cidrs")) {
            const char *range = svc_range(p, val_str(text, ""));
            if (range != NULL) {
                bytes_printf(&rules, "%s daddr %s drop\n", p->family->nft, range);
            }
        }
    }
    claim_chain(p, "check-cluster-ips", &rules);
}

void svc_plan_node(const struct svc_plan *p, struct objects service_cidrs)
{
    for (size_t i = 0; i < ARRAY_LEN(fixed_chains); i++) {
        svc_claim(p, (struct ruleset_item){.kind = RULESET_CHAIN,
                                           .name = fixed_chains[i].name,
                                           .head = fixed_chains[i].head,
                                           .text = fixed_chains[i].rules});
    }
    claim_sets(p);
    claim_translation(p);
    claim_checks(p, service_cidrs);
}
