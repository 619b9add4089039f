/* silent_flows.c - see silent_flows.h.
 *
 * The endpoints follow the taint after a moment, and a Service's last one only when its replacement
 * is ready. So each new taint causes a few sweeps, with growing pauses.
 */
#include "node/kubelet/network/silent_flows.h"

#include <netinet/in.h>

#include "api/kube/object/node_address.h"
#include "api/kube/object/silence.h"
#include "node/netlink/conntrack.h"

static const uint64_t pauses_ms[] = {400, 600, 1000, 3000, 10000};

struct ranges {
    struct cidr *items;
    size_t n;
};

static bool is_unanswered(const struct flow *flow, void *arg)
{
    const struct ranges *silent = arg;
    if (flow->protocol != IPPROTO_TCP || flow->has_reply ||
        ip_cmp(&flow->asked.ip, &flow->reached.ip) == 0) {
        return false;
    }
    for (size_t i = 0; i < silent->n; i++) {
        if (cidr_contains(&silent->items[i], &flow->reached.ip)) {
            return true;
        }
    }
    return false;
}

/* Up to two: its pods' range, and its own address for pods on the host's network. */
static void add_ranges(struct ranges *silent, const struct val *node, bool ipv6)
{
    const struct ip own = node_addresses_of(node).of[ipv6];
    if (own.len != 0) {
        silent->items[silent->n++] = (struct cidr){own, 8u * own.len};
    }
    VAL_EACH (text, val_at(node, "spec.podCIDRs")) {
        struct cidr *range = &silent->items[silent->n];
        if (cidr_parse(val_slice(text, ""), range) && (range->ip.len == 16) == ipv6) {
            silent->n++;
            return;
        }
    }
}

static void sweep(const struct silent_flows *flows, struct task *task, struct arena *a, bool ipv6)
{
    const struct objects nodes = follower_list(flows->nodes, a, "");
    struct ranges silent = {xarena_calloc(a, 2 * nodes.n + 1, sizeof(*silent.items)), 0};
    OBJECTS_EACH (node, nodes) {
        if (silence_of(node) != SILENCE_NONE) {
            add_ranges(&silent, node, ipv6);
        }
    }
    uint64_t n_deleted = 0;
    struct err_ctx ec = {{0}};
    if (silent.n > 0 && conntrack_delete(task, ipv6 ? AF_INET6 : AF_INET, is_unanswered, &silent,
                                         &n_deleted, &ec) != OK) {
        log_warn(flows->log, "cannot clear the flows to a silent node", F_STR("error", ec.text));
    }
}

static uint64_t run(void *arg, struct task *task, struct arena *a)
{
    struct silent_flows *flows = arg;
    if (flows->is_waiting) {
        sweep(flows, task, a, false);
        sweep(flows, task, a, true);
    }
    flows->is_waiting = flows->n_sweeps_left > 0;
    return flows->is_waiting ? pauses_ms[ARRAY_LEN(pauses_ms) - flows->n_sweeps_left--]
                             : PERIODIC_WHEN_WOKEN;
}

void silent_flows_start(struct silent_flows *flows, struct task_pool *tasks, struct logger *log,
                        const struct follower *nodes)
{
    *flows = (struct silent_flows){.nodes = nodes, .log = log};
    periodic_start(&flows->periodic, tasks, run, flows);
}

/* Taints that come together share their first sweep. */
void silent_flows_see(struct silent_flows *flows, const struct val *before, const struct val *after)
{
    if (before != NULL && silence_of(after) > silence_of(before) &&
        flows->n_sweeps_left < ARRAY_LEN(pauses_ms) - 1) {
        flows->n_sweeps_left = ARRAY_LEN(pauses_ms);
        flows->is_waiting = false;
        periodic_wake(&flows->periodic);
    }
}
