/* conntrack.c - lists the flows on one socket, and deletes them through another. */
#include "node/netlink/conntrack.h"

#include <arpa/inet.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "node/netlink/netlink.h"

struct sweep {
    bool (*is_stale)(const struct flow *flow, void *arg);
    void *arg;
    struct netlink deleter;
    uint64_t n_deleted;
};

/* Returns the protocol, or 0 if the tuple is incomplete. */
static uint8_t read_end(const struct nlmsghdr *message, bool of_reply, struct flow_end *out)
{
    static const uint16_t address_types[2][2] = {{CTA_IP_V4_DST, CTA_IP_V4_SRC},
                                                 {CTA_IP_V6_DST, CTA_IP_V6_SRC}};
    const struct nlattr *tuple =
        netlink_netfilter_field(message, of_reply ? CTA_TUPLE_REPLY : CTA_TUPLE_ORIG);
    const struct nlattr *transport = netlink_nested(tuple, CTA_TUPLE_PROTO);
    const struct nlattr *protocol = netlink_nested(transport, CTA_PROTO_NUM);
    const struct nlattr *port =
        netlink_nested(transport, of_reply ? CTA_PROTO_SRC_PORT : CTA_PROTO_DST_PORT);
    out->ip =
        netlink_ip(netlink_nested(netlink_nested(tuple, CTA_TUPLE_IP),
                                  address_types[netlink_family(message) == AF_INET6][of_reply]));
    if (protocol == NULL || out->ip.len == 0) {
        return 0;
    }
    out->port = port != NULL ? ntohs(mnl_attr_get_u16(port)) : 0;
    return mnl_attr_get_u8(protocol);
}

static void on_flow(const struct nlmsghdr *message, void *arg)
{
    static const uint16_t identity[] = {CTA_TUPLE_ORIG, CTA_ZONE, CTA_ID};
    struct sweep *s = arg;
    const struct nlattr *addresses =
        netlink_nested(netlink_netfilter_field(message, CTA_TUPLE_ORIG), CTA_TUPLE_IP);
    struct flow flow = {
        .from = netlink_ip(netlink_nested(
            addresses, netlink_family(message) == AF_INET6 ? CTA_IP_V6_SRC : CTA_IP_V4_SRC))};
    const struct nlattr *status = netlink_netfilter_field(message, CTA_STATUS);
    flow.has_reply = status == NULL || (ntohl(mnl_attr_get_u32(status)) & IPS_SEEN_REPLY) != 0;
    flow.protocol = read_end(message, false, &flow.asked);
    if (flow.protocol == 0 || read_end(message, true, &flow.reached) == 0 ||
        !s->is_stale(&flow, s->arg)) {
        return;
    }
    union netlink_request request = {0};
    netlink_begin_netfilter(&request, NFNL_SUBSYS_CTNETLINK, IPCTNL_MSG_CT_DELETE,
                            netlink_family(message), NLM_F_ACK);
    for (size_t i = 0; i < ARRAY_LEN(identity); i++) {
        const struct nlattr *part = netlink_netfilter_field(message, identity[i]);
        if (part != NULL &&
            !mnl_attr_put_check(&request.header, sizeof(request), part->nla_type,
                                mnl_attr_get_payload_len(part), mnl_attr_get_payload(part))) {
            return; /* a request without its tuple would delete every flow */
        }
    }
    s->n_deleted += netlink_ask(&s->deleter, &request, NULL, NULL);
}

enum err conntrack_delete(struct task *task, uint8_t family,
                          bool (*is_stale)(const struct flow *flow, void *arg), void *arg,
                          uint64_t *n_deleted, struct err_ctx *ec)
{
    struct sweep s = {is_stale, arg, netlink_open(NETLINK_NETFILTER, 0), 0};
    if (s.deleter.socket == NULL) {
        return err_set(ec, ERR_IO, "list flows: %s", s.deleter.reason);
    }
    struct netlink lister = netlink_open(NETLINK_NETFILTER, 0);
    union netlink_request request = {0};
    lister.task = task;
    netlink_begin_netfilter(&request, NFNL_SUBSYS_CTNETLINK, IPCTNL_MSG_CT_GET, family, NLM_F_DUMP);
    bool listed = netlink_ask(&lister, &request, on_flow, &s);
    netlink_close(&lister);
    netlink_close(&s.deleter);
    *n_deleted = s.n_deleted;
    return listed ? OK : err_set(ec, ERR_IO, "list flows: %s", lister.reason);
}
