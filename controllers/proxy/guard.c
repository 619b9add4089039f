/* guard.c - what others did to our tables.
 *
 * The kernel announces each changed object, and then the end of the transaction. Counting the
 * transactions that name our tables finds any foreign change without reading the rules back.
 * When announcements were lost, all transactions count, whatever table they were for.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "controllers/proxy/kernel.h"

#define EVENTS_BYTES (8 << 20) /* of the socket's queue */

/* Every kind of object has its table in the attribute of the same number. */
static bool is_ours(const struct nlmsghdr *message, const char *name)
{
    const struct nlattr *table = svc_netlink_field(message, NFTA_TABLE_NAME);
    uint8_t family = svc_netlink_family(message);
    return (family == AF_INET || family == AF_INET6) && table != NULL &&
           str_eq(mnl_attr_get_str(table), name);
}

static uint32_t number_at(const struct nlmsghdr *message, uint16_t type)
{
    const struct nlattr *field = svc_netlink_field(message, type);
    return field != NULL ? ntohl(mnl_attr_get_u32(field)) : 0;
}

static int on_event(const struct nlmsghdr *message, void *arg)
{
    struct svc_guard *guard = arg;
    if (NFNL_MSG_TYPE(message->nlmsg_type) == NFT_MSG_NEWGEN) {
        guard->generation = number_at(message, NFTA_GEN_ID);
        guard->n_seen += guard->touched;
        guard->touched = false;
    } else {
        guard->touched = guard->touched || is_ours(message, guard->table);
    }
    return MNL_CB_OK;
}

static int on_object(const struct nlmsghdr *message, void *rules)
{
    bool is_chain = NFNL_MSG_TYPE(message->nlmsg_type) == NFT_MSG_NEWCHAIN;
    uint32_t flags = is_chain ? 0 : number_at(message, NFTA_SET_FLAGS);
    const struct nlattr *name =
        svc_netlink_field(message, is_chain ? NFTA_CHAIN_NAME : NFTA_SET_NAME);
    if (is_ours(message, SVC_TABLE) && name != NULL && (flags & NFT_SET_ANONYMOUS) == 0) {
        enum ruleset_kind set_kind = (flags & NFT_SET_MAP) != 0 ? RULESET_MAP : RULESET_SET;
        ruleset_found(rules, is_chain ? RULESET_CHAIN : set_kind,
                      svc_netlink_family(message) == AF_INET ? "ip" : "ip6",
                      mnl_attr_get_str(name));
    }
    return MNL_CB_OK;
}

static bool ask(struct task *task, unsigned command, uint16_t flags, mnl_cb_t each, void *arg)
{
    struct nlmsghdr buffer[2];
    struct mnl_socket *socket = svc_netlink_open(0);
    if (socket == NULL) {
        return false;
    }
    svc_netlink_request(buffer, NFNL_SUBSYS_NFTABLES, command, AF_UNSPEC, flags);
    bool answered = svc_netlink_ask(task, socket, buffer, each, arg);
    mnl_socket_close(socket);
    return answered;
}

enum err svc_guard_open(struct task *task, struct svc_guard *guard, const char *table,
                        struct err_ctx *ec)
{
    guard->table = table;
    guard->events = svc_netlink_open(1u << (NFNLGRP_NFTABLES - 1));
    if (guard->events == NULL || !ask(task, NFT_MSG_GETGEN, NLM_F_ACK, on_event, guard)) {
        return err_set(ec, ERR_IO, "watch nftables, which needs CAP_NET_ADMIN: %s",
                       strerror(errno));
    }
    int bytes = EVENTS_BYTES; /* with the default size, announcements are lost sooner */
    (void)setsockopt(mnl_socket_get_fd(guard->events), SOL_SOCKET, SO_RCVBUFFORCE, &bytes,
                     sizeof(bytes));
    return OK;
}

void svc_guard_close(struct svc_guard *guard)
{
    if (guard->events != NULL) {
        mnl_socket_close(guard->events);
        guard->events = NULL;
    }
}

bool svc_guard_suspects(struct task *task, struct svc_guard *guard, unsigned n_own)
{
    _Alignas(struct nlmsghdr) char buffer[SVC_NETLINK_BYTES];
    uint32_t generation_before = guard->generation;
    bool lost = false;
    guard->n_seen = 0;
    for (;;) {
        ssize_t len = mnl_socket_recvfrom(guard->events, buffer, sizeof(buffer));
        if (len > 0) {
            mnl_cb_run(buffer, (size_t)len, 0, 0, on_event, guard);
        } else if (len < 0 && (errno == ENOBUFS || errno == ENOSPC)) {
            lost = true;
        } else {
            break;
        }
    }
    if (!lost) {
        return guard->n_seen > n_own;
    }
    return !ask(task, NFT_MSG_GETGEN, NLM_F_ACK, on_event, guard) ||
           guard->generation - generation_before > n_own;
}

void svc_guard_survey(struct task *task, struct ruleset *rules)
{
    /* What an interrupted listing misses stays unused in the kernel until the next survey. */
    (void)ask(task, NFT_MSG_GETCHAIN, NLM_F_DUMP, on_object, rules);
    (void)ask(task, NFT_MSG_GETSET, NLM_F_DUMP, on_object, rules);
}
