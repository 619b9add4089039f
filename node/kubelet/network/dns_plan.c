/* dns_plan.c - see dns_plan.h. */
#include "node/kubelet/network/dns_plan.h"

#include "api/kube/object/kube_dns.h"
#include "base/ip.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/network/pod_network.h"

/* NULL for "None", and for whatever else is no address. */
static const char *canonical(struct arena *a, const char *text)
{
    struct ip ip;
    return ip_parse(slice_str(text), &ip) ? ip_text(a, &ip) : NULL;
}

static bool redirects_service(const struct dns_facts *f)
{
    return f->settings.has_service && (f->settings.is_used || f->settings.is_usual) &&
           kube_dns_is_built_in(f->service);
}

/* An add-on may translate a Service's address before this node's rule sees it, as eBPF does. The
 * fixed address is no Service's, so it passes. */
static const char *address_to_give(struct arena *a, const struct dns_facts *f)
{
    if (kube_dns_is_built_in(f->service) &&
        !(redirects_service(f) && f->connects_pods && f->settings.has_proxy)) {
        return NULL;
    }
    const char *found = NULL;
    VAL_EACH (entry, val_at(f->service, "spec.clusterIPs")) {
        const char *family = ip_family_of(val_str(entry, ""));
        if (str_eq(family, ip_family_of(f->ranges[0])) ||
            (found == NULL && kube_dns_gateway(a, f->node, family) != NULL)) {
            found = canonical(a, val_str(entry, ""));
        }
    }
    return found;
}

static bool is_of_a_service(const struct dns_facts *f, const char *address)
{
    OBJECTS_EACH (service, f->services) { /* this list may lag behind f->service */
        if (val_str_is(service, "spec.clusterIP", address) &&
            !(str_eq(meta_name(service), KUBE_DNS_NAME) &&
              str_eq(meta_namespace(service), KUBE_DNS_NAMESPACE))) {
            return true;
        }
    }
    return !kube_dns_is_built_in(f->service) &&
           val_contains(val_at(f->service, "spec.clusterIPs"), address);
}

static void follow_given(struct arena *a, const struct dns_facts *f, struct val *memory)
{
    const char *before = canonical(a, val_str(memory, "given"));
    const char *given = !f->settings.is_usual || !f->settings.is_default ? NULL
                        : f->knows_services                              ? address_to_give(a, f)
                                                                         : before;
    struct val *former = val_ensure(a, memory, "former", VAL_MAP);
    if (before != NULL) {
        val_put(a, former, before, val_new_int(a, f->now_s + DNS_PLAN_MARGIN_S));
    }
    VAL_EACH (entry, former) {
        int64_t until_s = val_int(entry, "");
        if (str_eq(entry->key, str_or(given, "")) ||
            (f->now_s > until_s && f->oldest_sandbox_s > until_s)) {
            val_detach(former, entry);
        }
    }
    if (former->len == 0) {
        val_remove(memory, "former");
    }
    val_put(a, memory, "given", given != NULL ? val_new_str(a, given) : NULL);
}

static void follow_served(struct arena *a, const struct dns_facts *f, struct val *memory)
{
    val_remove(memory, "served");
    VAL_EACH (entry, redirects_service(f) ? val_at(f->service, "spec.clusterIPs") : NULL) {
        val_append_str(a, memory, "served", val_str(entry, ""));
    }
    VAL_EACH (entry, val_get(memory, "former")) {
        if (!val_contains(val_get(memory, "served"), entry->key) &&
            !is_of_a_service(f, entry->key)) {
            val_append_str(a, memory, "served", entry->key);
        }
    }
}

/* Another network may give these addresses to pods. */
static void follow_gateways(struct arena *a, const struct dns_facts *f, struct val *memory)
{
    bool has_any = f->settings.is_usual && f->connects_pods;
    if (has_any && f->node == NULL) {
        return;
    }
    val_remove(memory, "gateways");
    STRINGS_EACH (family, has_any ? STRINGS("IPv4", "IPv6") : NULL) {
        const char *address = kube_dns_gateway(a, f->node, *family);
        if (address != NULL) {
            val_set_str(a, val_ensure(a, memory, "gateways", VAL_MAP), *family, address);
        }
    }
}

static void redirect(struct arena *a, const struct dns_facts *f, const char *text,
                     bool with_metrics, struct bytes *rules)
{
    const char *address = canonical(a, text);
    bool ipv6 = address != NULL && strchr(address, ':') != NULL;
    if (address == NULL || (ipv6 && !pod_network_has_ipv6(f->ranges))) {
        return;
    }
    const char *ip = ipv6 ? "ip6" : "ip";
    const char *server = ipv6 ? "[" POD_NETWORK_DNS6 "]" : POD_NETWORK_DNS;
    bytes_printf(rules, "%s daddr %s meta l4proto { tcp, udp } th dport %d dnat %s to %s:%u\n", ip,
                 address, KUBE_DNS_PORT, ip, server, f->port);
    if (with_metrics) {
        bytes_printf(rules, "%s daddr %s tcp dport %d dnat %s to %s:%d\n", ip, address,
                     KUBE_DNS_METRICS_PORT, ip, server, DNS_METRICS_PORT);
    }
}

struct dns_plan dns_plan_make(struct arena *a, const struct dns_facts *f)
{
    struct dns_plan plan = {.memory = val_is(f->memory, VAL_MAP) ? val_copy(a, f->memory)
                                                                 : val_new_map(a)};
    follow_given(a, f, plan.memory);
    if (f->knows_services) { /* until then, what the last process has served stays */
        follow_served(a, f, plan.memory);
    }
    struct bytes rules = {0};
    redirect(a, f, POD_NETWORK_DNS, false, &rules);
    redirect(a, f, POD_NETWORK_DNS6, false, &rules);
    VAL_EACH (address, val_get(plan.memory, "served")) {
        redirect(a, f, val_str(address, ""), f->settings.is_usual && f->connects_pods, &rules);
    }
    follow_gateways(a, f, plan.memory);
    VAL_EACH (address, val_get(plan.memory, "gateways")) {
        redirect(a, f, val_str(address, ""), true, &rules);
    }
    plan.rules = str_take_bytes(a, &rules);
    return plan;
}
