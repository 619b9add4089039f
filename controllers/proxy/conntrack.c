/* conntrack.c - delete UDP flows that lead to no serving endpoint.
 *
 * A UDP flow lives as long as its client keeps sending, so it would never find a new endpoint.
 * That includes flows that began before the Service had rules. TCP flows end by themselves.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "controllers/client/interfaces.h"
#include "controllers/proxy/kernel.h"
#include "controllers/proxy/plan.h"

#define REQUEST_BYTES 512u

struct sweep {
    struct task *task;
    const struct ruleset *rules;
    size_t family;
    struct arena *scratch;
    const struct val *own_addresses;
    struct mnl_socket *deleter;
    uint64_t n_deleted;
};

/* One end of a tuple. `ip` is NULL unless the protocol is UDP. */
struct flow_end {
    const char *ip;
    unsigned port;
};

static struct flow_end end_of(const struct sweep *s, const struct nlattr *tuple, bool source)
{
    static const uint16_t address_types[SVC_FAMILIES][2] = {{CTA_IP_V4_DST, CTA_IP_V4_SRC},
                                                            {CTA_IP_V6_DST, CTA_IP_V6_SRC}};
    const struct nlattr *transport = svc_netlink_nested(tuple, CTA_TUPLE_PROTO);
    const struct nlattr *protocol = svc_netlink_nested(transport, CTA_PROTO_NUM);
    const struct nlattr *port =
        svc_netlink_nested(transport, source ? CTA_PROTO_SRC_PORT : CTA_PROTO_DST_PORT);
    const struct nlattr *address = svc_netlink_nested(svc_netlink_nested(tuple, CTA_TUPLE_IP),
                                                      address_types[s->family][source]);
    if (protocol == NULL || mnl_attr_get_u8(protocol) != IPPROTO_UDP || port == NULL ||
        address == NULL) {
        return (struct flow_end){0};
    }
    struct ip ip = {.len = s->family == 0 ? 4 : 16};
    memcpy(ip.bytes, mnl_attr_get_payload(address), ip.len);
    return (struct flow_end){ip_text(s->scratch, &ip), ntohs(mnl_attr_get_u16(port))};
}

static bool is_stale(const struct sweep *s, const struct nlmsghdr *flow)
{
    struct arena *a = s->scratch;
    struct flow_end asked = end_of(s, svc_netlink_field(flow, CTA_TUPLE_ORIG), false);
    struct flow_end reached = end_of(s, svc_netlink_field(flow, CTA_TUPLE_REPLY), true);
    if (asked.ip == NULL || reached.ip == NULL) {
        return false;
    }
    const char *family = svc_families[s->family].nft;
    const char *allowed =
        ruleset_note(s->rules, family, str_printf(a, "%s/%u", asked.ip, asked.port));
    if (allowed == NULL && val_contains(s->own_addresses, asked.ip)) {
        allowed = ruleset_note(s->rules, family, str_printf(a, "/%u", asked.port));
    }
    if (allowed != NULL &&
        allowed[0] == '\0') { /* the destination is gone: only its own flows end */
        return !str_eq(asked.ip, reached.ip) || asked.port != reached.port;
    }
    return allowed != NULL &&
           strstr(allowed, str_printf(a, " %s/%u ", reached.ip, reached.port)) == NULL;
}

static int on_flow(const struct nlmsghdr *flow, void *arg)
{
    static const uint16_t identity[] = {CTA_TUPLE_ORIG, CTA_ZONE, CTA_ID};
    struct sweep *s = arg;
    arena_reset(s->scratch);
    if (!is_stale(s, flow)) {
        return MNL_CB_OK;
    }
    _Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES] = {0};
    struct nlmsghdr *request = svc_netlink_request(
        buffer, NFNL_SUBSYS_CTNETLINK, IPCTNL_MSG_CT_DELETE, svc_netlink_family(flow), NLM_F_ACK);
    for (size_t i = 0; i < ARRAY_LEN(identity); i++) {
        const struct nlattr *part = svc_netlink_field(flow, identity[i]);
        if (part != NULL &&
            !mnl_attr_put_check(request, sizeof(buffer), part->nla_type,
                                mnl_attr_get_payload_len(part), mnl_attr_get_payload(part))) {
            return MNL_CB_OK; /* a request without its tuple would delete every flow */
        }
    }
    s->n_deleted += svc_netlink_ask(s->task, s->deleter, request, NULL, NULL);
    return MNL_CB_OK;
}

enum err svc_conntrack_clear(struct task *task, const struct ruleset *rules, size_t family,
                             uint64_t *n_deleted, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    struct sweep s = {.task = task,
                      .rules = rules,
                      .family = family,
                      .scratch = xarena_create(REQUEST_BYTES),
                      .own_addresses = interface_addresses(a, NULL),
                      .deleter = svc_netlink_open(0)};
    struct mnl_socket *lister = svc_netlink_open(0);
    struct nlmsghdr request[2];
    svc_netlink_request(request, NFNL_SUBSYS_CTNETLINK, IPCTNL_MSG_CT_GET,
                        family == 0 ? AF_INET : AF_INET6, NLM_F_DUMP);
    bool listed =
        s.deleter != NULL && lister != NULL && svc_netlink_ask(task, lister, request, on_flow, &s);
    enum err e = listed ? OK : err_set(ec, ERR_IO, "list flows: %s", strerror(errno));
    if (lister != NULL) {
        mnl_socket_close(lister);
    }
    if (s.deleter != NULL) {
        mnl_socket_close(s.deleter);
    }
    *n_deleted = s.n_deleted;
    arena_destroy(&s.scratch);
    arena_destroy(&a);
    return e;
}
