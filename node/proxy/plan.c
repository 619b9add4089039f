/* plan.c - facts about the node, in one address family. */
#include "node/proxy/plan.h"

#include "api/kube/object/node_address.h"

const struct svc_family svc_families[SVC_FAMILIES] = {
    {"ip", "IPv4", "ipv4_addr", "127.0.0.0/8", "0.0.0.0/0"},
    {"ip6", "IPv6", "ipv6_addr", "::1", "::/0"},
};

static void add_range(const struct svc_plan *p, struct val *list, const char *text)
{
    const char *range = svc_range(p, text);
    if (range != NULL) {
        val_push(list, val_new_str(p->arena, range));
    }
}

static struct val *ranges_of(const struct svc_plan *p, const char *const *texts)
{
    struct val *list = val_new_list(p->arena);
    for (; texts != NULL && *texts != NULL; texts++) {
        add_range(p, list, *texts);
    }
    return list;
}

const char *svc_address(const struct svc_plan *p, const char *text)
{
    struct ip ip;
    bool ours = ip_parse(slice_str(text), &ip) && str_eq(ip_family(&ip), p->family->name);
    return ours ? ip_text(p->arena, &ip) : NULL;
}

const char *svc_range(const struct svc_plan *p, const char *text)
{
    struct cidr range;
    bool ours = cidr_parse(slice_str(str_trim(p->arena, text)), &range) &&
                str_eq(ip_family(&range.ip), p->family->name);
    return ours ? cidr_text(p->arena, &range) : NULL;
}

const char *svc_node_address(const struct svc_plan *p)
{
    const char *given = p->settings->node_address;
    const char *found = given != NULL ? svc_address(p, given) : NULL;
    const struct ip own = node_addresses_of(p->node).of[p->family - svc_families];
    return found != NULL || own.len == 0 ? found : ip_text(p->arena, &own);
}

struct val *svc_node_port_ranges(const struct svc_plan *p)
{
    const char *const *given = p->settings->node_port_ranges;
    struct val *list = ranges_of(p, given);
    const char *primary = svc_node_address(p);
    bool has_primary = given == NULL || str_in("primary", given);
    if (has_primary && primary != NULL) {
        add_range(p, list, str_printf(p->arena, "%s/%d", primary, strchr(primary, ':') ? 128 : 32));
    }
    if (given != NULL && str_in("localhost", given)) {
        add_range(p, list, "127.0.0.0/8");
        add_range(p, list, "::1/128");
    }
    /* As upstream, a family without a range has no restriction. */
    if ((given != NULL && str_in("all", given)) || (list->len == 0 && !has_primary)) {
        list = val_new_list(p->arena);
        add_range(p, list, p->family->everything);
    }
    return list;
}

struct val *svc_needed_ranges(const struct svc_plan *p)
{
    struct val *list = ranges_of(p, p->settings->pod_ranges);
    VAL_EACH (range, val_at(p->node, "spec.podCIDRs")) {
        add_range(p, list, val_str(range, ""));
    }
    STRINGS_EACH (range, p->settings->host_ranges) {
        add_range(p, list, *range);
    }
    VAL_EACH (entry, val_at(p->node, "status.addresses")) {
        const char *address = val_str(entry, "address");
        add_range(p, list, str_printf(p->arena, "%s/%d", address, strchr(address, ':') ? 128 : 32));
    }
    STRINGS_EACH (range, STRINGS("127.0.0.0/8", "::1/128")) {
        add_range(p, list, *range);
    }
    return list;
}

bool svc_ranges_contain(const struct val *ranges, const char *address)
{
    struct ip ip;
    if (address == NULL || !ip_parse(slice_str(address), &ip)) {
        return false;
    }
    VAL_EACH (text, ranges) {
        struct cidr range;
        if (cidr_parse(val_slice(text, ""), &range) && cidr_contains(&range, &ip)) {
            return true;
        }
    }
    return false;
}

const char *svc_pod_match(const struct svc_plan *p, bool from_pod)
{
    const char *sign = from_pod ? "" : "!= ";
    if (p->settings->pod_interface != NULL) {
        return str_printf(p->arena, "iifname %s\"%s\"", sign, p->settings->pod_interface);
    }
    struct val *ranges = ranges_of(p, p->settings->pod_ranges);
    VAL_EACH (range, p->settings->pods_in_node_ranges ? val_at(p->node, "spec.podCIDRs") : NULL) {
        add_range(p, ranges, val_str(range, ""));
    }
    if (ranges->len == 0) {
        return NULL;
    }
    return str_printf(p->arena, "%s saddr %s%s", p->family->nft, sign, ranges->first->string);
}

uint32_t svc_mark(const struct svc_plan *p)
{
    return p->settings->masquerade_mark != 0 ? p->settings->masquerade_mark : SVC_MASQUERADE_MARK;
}

void svc_claim(const struct svc_plan *p, struct ruleset_item item)
{
    item.family = p->family->nft;
    ruleset_claim(p->rules, p->owner, &item);
}
