/* server_node.c - the node as a child of the server. */
#include <unistd.h>

#include "base/ip.h"
#include "cluster/host/act/supervisor.h"
#include "node/kubelet/host/address.h"
#include "tools/pintle-kube/node.h"

const struct option_group server_node_options = {.flags = server_node_flags};

void server_node_set_defaults(struct program *p)
{
    if (!option_on(p->flags, OPT_NODE) && !option_on(p->flags, OPT_EXPECT_NODES)) {
        return;
    }
    options_check(option_on(p->flags, OPT_NODE) && geteuid() != 0 ? "--node needs root" : NULL);
    option_default(p->flags, OPT_ALLOCATE_NODE_CIDRS, "true");
    if (option_text(p->flags, OPT_ADVERTISE_ADDRESS) != NULL ||
        option_given(p->flags, OPT_BIND_ADDRESS)) {
        return;
    }
    option_default(p->flags, OPT_BIND_ADDRESS, "0.0.0.0");
    /* A host without a network still is its pods' gateway. */
    const char *services = flag_text(p->flags, OPT_SERVICE_CLUSTER_IP_RANGE);
    bool ipv6 = services[strcspn(services, ":,")] == ':';
    STRINGS_EACH (range, str_split(p->arena, flag_text(p->flags, OPT_CLUSTER_CIDR), ',')) {
        struct cidr pods;
        if (cidr_parse(slice_str(*range), &pods) && (pods.ip.len == 16) == ipv6 &&
            !host_is_connected(p->arena, ipv6)) {
            struct ip gateway = cidr_address(&pods, 1);
            option_default(p->flags, OPT_ADVERTISE_ADDRESS, ip_text(p->arena, &gateway));
        }
    }
}

void server_node_run(struct program *p)
{
    const char *ranges =
        str_printf(p->arena, "--cluster-cidr=%s", flag_text(p->flags, OPT_CLUSTER_CIDR));
    if (option_on(p->flags, OPT_NODE)) {
        (void)supervisor_run(&p->host, /* it never gives up on a node */
                             (struct supervisor_config){.only_node = true, .node_flag = ranges});
    }
    task_await(p->task, &p->stopping);
}
