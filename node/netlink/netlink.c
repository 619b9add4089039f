/* netlink.c - see netlink.h. */
#include "node/netlink/netlink.h"

#include <errno.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdio.h>

struct search {
    uint16_t type;
    const struct nlattr *found;
};

struct answer {
    struct netlink *link;
    netlink_message_fn *each;
    void *arg;
    bool ended, failed;
};

static int compare_type(const struct nlattr *attribute, void *arg)
{
    struct search *search = arg;
    if (mnl_attr_get_type(attribute) != search->type) {
        return MNL_CB_OK;
    }
    search->found = attribute;
    return MNL_CB_STOP;
}

static bool fail(struct netlink *link, int error, const char *explanation)
{
    link->error = error;
    (void)snprintf(link->reason, sizeof(link->reason), "%s%s%s", strerror(error),
                   explanation[0] != '\0' ? ": " : "", explanation);
    return false;
}

/* Both kinds of a last message begin with an error code. An ack then repeats the request's header. */
static void on_answer(const struct nlmsghdr *message, void *arg)
{
    struct answer *answer = arg;
    answer->link->was_interrupted |= (message->nlmsg_flags & NLM_F_DUMP_INTR) != 0;
    if (message->nlmsg_type != NLMSG_ERROR && message->nlmsg_type != NLMSG_DONE) {
        if (answer->each != NULL && message->nlmsg_type >= NLMSG_MIN_TYPE) {
            answer->each(message, answer->arg);
        }
        return;
    }
    size_t head = message->nlmsg_type == NLMSG_ERROR ? sizeof(struct nlmsgerr) : sizeof(int);
    int code = mnl_nlmsg_get_payload_len(message) >= head
                   ? *(const int *)mnl_nlmsg_get_payload(message)
                   : 0;
    answer->ended = true;
    answer->failed = code < 0;
    if (answer->failed) {
        bool explains = (message->nlmsg_flags & NLM_F_ACK_TLVS) != 0;
        fail(answer->link, -code,
             netlink_text(explains ? netlink_field(message, head, NLMSGERR_ATTR_MSG) : NULL));
    }
}

struct netlink netlink_open(int bus, unsigned groups)
{
    struct netlink link = {.socket = mnl_socket_open2(bus, SOCK_CLOEXEC | SOCK_NONBLOCK)};
    if (link.socket == NULL || mnl_socket_bind(link.socket, groups, MNL_SOCKET_AUTOPID) != 0) {
        fail(&link, errno, "cannot open a netlink socket");
        netlink_close(&link);
        return link;
    }
    int on = 1; /* a kernel without these options gives only the error code */
    if (mnl_socket_setsockopt(link.socket, NETLINK_CAP_ACK, &on, sizeof(on)) == 0) {
        (void)mnl_socket_setsockopt(link.socket, NETLINK_EXT_ACK, &on, sizeof(on));
    }
    return link;
}

void netlink_close(struct netlink *link)
{
    if (link->socket != NULL) {
        mnl_socket_close(link->socket);
        link->socket = NULL;
    }
}

void *netlink_begin(union netlink_request *request, unsigned type, unsigned flags,
                    size_t header_bytes)
{
    struct nlmsghdr *header = mnl_nlmsg_put_header(request->bytes);
    header->nlmsg_type = (uint16_t)type;
    header->nlmsg_flags = (uint16_t)(NLM_F_REQUEST | flags);
    return mnl_nlmsg_put_extra_header(header, header_bytes);
}

void netlink_begin_netfilter(union netlink_request *request, unsigned subsystem, unsigned command,
                             uint8_t family, unsigned flags)
{
    struct nfgenmsg *header =
        netlink_begin(request, subsystem << 8 | command, flags, sizeof(*header));
    header->nfgen_family = family;
}

bool netlink_ask(struct netlink *link, const union netlink_request *request,
                 netlink_message_fn *each, void *arg)
{
    struct answer answer = {.link = link, .each = each, .arg = arg};
    link->was_interrupted = false;
    if (link->socket == NULL) {
        return false;
    }
    if (mnl_socket_sendto(link->socket, request, request->header.nlmsg_len) < 0) {
        return fail(link, errno, "");
    }
    while (netlink_receive(link, on_answer, &answer)) {
        if (answer.ended || link->socket == NULL) {
            return !answer.failed;
        }
        if (link->task != NULL) {
            task_yield(link->task);
        }
    }
    return fail(link, errno, "");
}

bool netlink_receive(struct netlink *link, netlink_message_fn *each, void *arg)
{
    _Alignas(struct nlmsghdr) char buffer[NETLINK_PART_BYTES];
    int len = (int)mnl_socket_recvfrom(link->socket, buffer, sizeof(buffer));
    if (len < 0) {
        return false;
    }
    for (const struct nlmsghdr *message = (const void *)buffer; mnl_nlmsg_ok(message, len);
         message = mnl_nlmsg_next(message, &len)) {
        each(message, arg);
    }
    return true;
}

uint8_t netlink_family(const struct nlmsghdr *message)
{
    return *(const uint8_t *)mnl_nlmsg_get_payload(message);
}

const struct nlattr *netlink_field(const struct nlmsghdr *message, size_t header_bytes,
                                   uint16_t type)
{
    struct search search = {.type = type};
    mnl_attr_parse(message, (unsigned)header_bytes, compare_type, &search);
    return search.found;
}

const struct nlattr *netlink_netfilter_field(const struct nlmsghdr *message, uint16_t type)
{
    return netlink_field(message, sizeof(struct nfgenmsg), type);
}

const struct nlattr *netlink_nested(const struct nlattr *parent, uint16_t type)
{
    struct search search = {.type = type};
    if (parent != NULL) {
        mnl_attr_parse_nested(parent, compare_type, &search);
    }
    return search.found;
}

uint32_t netlink_u32(const struct nlattr *field)
{
    return field != NULL && mnl_attr_get_payload_len(field) == sizeof(uint32_t)
               ? mnl_attr_get_u32(field)
               : 0;
}

const char *netlink_text(const struct nlattr *field)
{
    return field != NULL && mnl_attr_validate(field, MNL_TYPE_NUL_STRING) == 0
               ? mnl_attr_get_str(field)
               : "";
}

struct ip netlink_ip(const struct nlattr *field)
{
    struct ip ip = {0};
    size_t len = field != NULL ? mnl_attr_get_payload_len(field) : 0;
    if (len == 4 || len == 16) {
        ip.len = (uint8_t)len;
        memcpy(ip.bytes, mnl_attr_get_payload(field), len);
    }
    return ip;
}
