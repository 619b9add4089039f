/* netlink.c - requests to netfilter, on top of libmnl. The kernel answers without waiting. */
#include <errno.h>
#include <linux/netfilter/nfnetlink.h>

#include "controllers/proxy/kernel.h"

struct search {
    uint16_t type;
    const struct nlattr *found;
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

struct mnl_socket *svc_netlink_open(unsigned groups)
{
    struct mnl_socket *socket = mnl_socket_open2(NETLINK_NETFILTER, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (socket != NULL && mnl_socket_bind(socket, groups, MNL_SOCKET_AUTOPID) != 0) {
        int reason = errno;
        mnl_socket_close(socket);
        errno = reason;
        return NULL;
    }
    return socket;
}

struct nlmsghdr *svc_netlink_request(void *buffer, unsigned subsystem, unsigned command,
                                     uint8_t family, uint16_t flags)
{
    struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
    request->nlmsg_type = (uint16_t)(subsystem << 8 | command);
    request->nlmsg_flags = NLM_F_REQUEST | flags;
    struct nfgenmsg *header = mnl_nlmsg_put_extra_header(request, sizeof(*header));
    header->nfgen_family = family;
    return request;
}

bool svc_netlink_ask(struct task *task, struct mnl_socket *socket, const struct nlmsghdr *request,
                     mnl_cb_t each, void *arg)
{
    _Alignas(struct nlmsghdr) char buffer[SVC_NETLINK_BYTES];
    if (mnl_socket_sendto(socket, request, request->nlmsg_len) < 0) {
        return false;
    }
    for (;;) {
        ssize_t len = mnl_socket_recvfrom(socket, buffer, sizeof(buffer));
        int state = len < 0 ? MNL_CB_ERROR : mnl_cb_run(buffer, (size_t)len, 0, 0, each, arg);
        if (state != MNL_CB_OK) {
            return state == MNL_CB_STOP;
        }
        task_yield(task);
    }
}

uint8_t svc_netlink_family(const struct nlmsghdr *message)
{
    return ((const struct nfgenmsg *)mnl_nlmsg_get_payload(message))->nfgen_family;
}

const struct nlattr *svc_netlink_field(const struct nlmsghdr *message, uint16_t type)
{
    struct search search = {.type = type};
    mnl_attr_parse(message, sizeof(struct nfgenmsg), compare_type, &search);
    return search.found;
}

const struct nlattr *svc_netlink_nested(const struct nlattr *parent, uint16_t type)
{
    struct search search = {.type = type};
    if (parent != NULL) {
        mnl_attr_parse_nested(parent, compare_type, &search);
    }
    return search.found;
}
