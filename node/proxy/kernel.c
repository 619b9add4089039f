/* kernel.c - see kernel.h. */
#include "node/proxy/kernel.h"

#include <arpa/inet.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <unistd.h>

#include "api/kube/object/kube_dns.h"
#include "controllers/client/interfaces.h"
#include "node/netlink/conntrack.h"
#include "node/proxy/plan.h"

#define SCRATCH_BYTES 512u

struct sweep {
    const struct ruleset *rules;
    const char *family;
    struct arena *scratch;
    const struct val *own_addresses;
};

size_t svc_nft_families(void)
{
    return access("/proc/net/if_inet6", F_OK) == 0 ? SVC_FAMILIES : 1;
}

void svc_nft_tables(struct bytes *script, const char *verb, const char *table)
{
    for (size_t i = 0, n = svc_nft_families(); i < n; i++) {
        const char *family = svc_families[i].nft;
        bytes_printf(script, "add table %s %s\n%s table %s %s\n", family, table, verb, family,
                     table);
    }
}

static void on_object(const struct nlmsghdr *message, void *rules)
{
    bool is_chain = NFNL_MSG_TYPE(message->nlmsg_type) == NFT_MSG_NEWCHAIN;
    uint8_t family = netlink_family(message);
    uint32_t flags =
        is_chain ? 0 : ntohl(netlink_u32(netlink_netfilter_field(message, NFTA_SET_FLAGS)));
    const char *table = netlink_text(netlink_netfilter_field(message, NFTA_TABLE_NAME));
    const char *name =
        netlink_text(netlink_netfilter_field(message, is_chain ? NFTA_CHAIN_NAME : NFTA_SET_NAME));
    if ((family == AF_INET || family == AF_INET6) && str_eq(table, SVC_TABLE) && name[0] != '\0' &&
        (flags & NFT_SET_ANONYMOUS) == 0) {
        enum ruleset_kind set_kind = (flags & NFT_SET_MAP) != 0 ? RULESET_MAP : RULESET_SET;
        ruleset_found(rules, is_chain ? RULESET_CHAIN : set_kind, family == AF_INET ? "ip" : "ip6",
                      name);
    }
}

void svc_nft_survey(struct task *task, struct ruleset *rules)
{
    static const unsigned commands[] = {NFT_MSG_GETCHAIN, NFT_MSG_GETSET};
    struct netlink link = netlink_open(NETLINK_NETFILTER, 0);
    link.task = task;
    for (size_t i = 0; i < ARRAY_LEN(commands); i++) {
        union netlink_request request = {0};
        netlink_begin_netfilter(&request, NFNL_SUBSYS_NFTABLES, commands[i], AF_UNSPEC, NLM_F_DUMP);
        /* What a listing misses stays unused in the kernel until the next survey. */
        (void)!netlink_ask(&link, &request, on_object, rules);
    }
    netlink_close(&link);
}

/* A UDP flow lives as long as its client keeps sending, so it would never find a new endpoint.
 * That includes flows that began before the Service had rules. TCP flows end by themselves. */
static bool is_stale(const struct flow *flow, void *arg)
{
    const struct sweep *s = arg;
    struct arena *a = s->scratch;
    if (flow->protocol != IPPROTO_UDP) {
        return false;
    }
    arena_reset(a);
    const char *asked = ip_text(a, &flow->asked.ip);
    const char *reached = ip_text(a, &flow->reached.ip);
    if (str_in(reached, STRINGS(KUBE_DNS_FIXED, KUBE_DNS_FIXED6))) {
        return false; /* the node redirects these itself; a query under way would lose its answer */
    }
    const char *allowed =
        ruleset_note(s->rules, s->family, str_printf(a, "%s/%u", asked, flow->asked.port));
    if (allowed == NULL && val_contains(s->own_addresses, asked)) {
        allowed = ruleset_note(s->rules, s->family, str_printf(a, "/%u", flow->asked.port));
    }
    if (allowed != NULL &&
        allowed[0] == '\0') { /* the destination is gone: only its own flows end */
        return !str_eq(asked, reached) || flow->asked.port != flow->reached.port;
    }
    return allowed != NULL &&
           strstr(allowed, str_printf(a, " %s/%u ", reached, flow->reached.port)) == NULL;
}

enum err svc_conntrack_clear(struct task *task, const struct ruleset *rules, size_t family,
                             uint64_t *n_deleted, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    struct sweep s = {.rules = rules,
                      .family = svc_families[family].nft,
                      .scratch = xarena_create(SCRATCH_BYTES),
                      .own_addresses = interface_addresses(a, NULL)};
    enum err e = s.own_addresses == NULL ? err_set(ec, ERR_IO, INTERFACES_UNKNOWN)
                                         : conntrack_delete(task, family == 0 ? AF_INET : AF_INET6,
                                                            is_stale, &s, n_deleted, ec);
    arena_destroy(&s.scratch);
    arena_destroy(&a);
    return e;
}
