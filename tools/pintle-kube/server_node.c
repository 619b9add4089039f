/* server_node.c - the node as a child of the server. */
#include <unistd.h>

#include "base/ip.h"
#include "controllers/cluster/host/act/supervisor.h"
#include "controllers/kubelet/host/address.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/node.h"

static const struct flag flags[] = {
    {"node", 0, FLAG_BOOL, NULL, "also run pods on this host; needs root and containerd"},
    {"node-flag", 0, FLAG_WORDS, NULL, "any flag of `node`, as in --node-flag=--max-pods=200"},
    {"expect-nodes", 0, FLAG_BOOL, NULL, "listen on all addresses and give each node a pod range"},
    {0},
};
const struct option_group server_node_options = {.flags = flags};

void server_node_set_defaults(struct program *p)
{
    if (!option_on(p->flags, "node") && !option_on(p->flags, "expect-nodes")) {
        return;
    }
    options_check(option_on(p->flags, "node") && geteuid() != 0 ? "--node needs root" : NULL);
    option_default(p->flags, "allocate-node-cidrs", "true");
    if (option_text(p->flags, "advertise-address") != NULL ||
        option_given(p->flags, "bind-address")) {
        return;
    }
    option_default(p->flags, "bind-address", "0.0.0.0");
    /* A host without a network still is its pods' gateway. */
    const char *services = flag_text(p->flags, "service-cluster-ip-range");
    bool ipv6 = services[strcspn(services, ":,")] == ':';
    STRINGS_EACH (range, str_split(p->arena, flag_text(p->flags, "cluster-cidr"), ',')) {
        struct cidr pods;
        if (cidr_parse(slice_str(*range), &pods) && (pods.ip.len == 16) == ipv6 &&
            !host_is_connected(p->arena, ipv6)) {
            struct ip gateway = cidr_address(&pods, 1);
            option_default(p->flags, "advertise-address", ip_text(p->arena, &gateway));
        }
    }
}

void server_node_run(struct program *p)
{
    const char *ranges =
        str_printf(p->arena, "--cluster-cidr=%s", flag_text(p->flags, "cluster-cidr"));
    if (option_on(p->flags, "node")) {
        (void)supervisor_run(&p->host, /* it never gives up on a node */
                             (struct supervisor_config){.only_node = true, .node_flag = ranges});
    }
    task_await(p->task, &p->stopping);
}
