/* pod_routes_kernel.c - lets ip(8) and bridge(8) mend the difference between plan and kernel. */
#include <net/if.h>

#include "api/task/child.h"
#include "base/ip.h"
#include "controllers/kubelet/network/pod_routes.h"

#define ROUTE_PROTOCOL "112" /* marks our routes; no routing daemon uses it */
#define LINK POD_TUNNEL_LINK
#define TABLE "inet " LINK
#define PORT "8472" /* the default of Linux */
#define NETWORK_ID "112"
#define PROGRAM_MS_MAX 60000u
#define KEY_WORDS 3u

struct kernel_table {
    const char *program, *object, *selector;
};
static const struct kernel_table route_tables[2] = {{"ip -4", "route", "proto " ROUTE_PROTOCOL},
                                                    {"ip -6", "route", "proto " ROUTE_PROTOCOL}};
static const struct kernel_table neighbor_table = {"ip", "neighbor", "dev " LINK};
static const struct kernel_table forwarding_table = {"bridge", "fdb", "dev " LINK};

/* `line` has the words. `output` may be NULL. */
static const char *run(struct task *task, struct arena *a, const char *line, const char *input,
                       const char **output)
{
    struct bytes text = {0};
    struct err_ctx ec = {{0}};
    const struct task_program program = {.words = str_split(a, line, ' '),
                                         .input = slice_str(input),
                                         .output = &text,
                                         .timeout_ms = PROGRAM_MS_MAX};
    enum err e = task_ask_program(task, &program, &ec);
    const char *printed = str_take_bytes(a, &text);
    if (output != NULL) {
        *output = printed;
    }
    return e == OK ? NULL : str_printf(a, "%.*s", (int)strcspn(ec.text, "\n"), ec.text);
}

/* The keys of a table's entries, each with its first word. */
static const char *list(struct task *task, struct arena *a, const struct kernel_table *table,
                        struct dict *out)
{
    const char *text = NULL;
    const char *command =
        str_printf(a, "%s %s show %s", table->program, table->object, table->selector);
    const char *fault = run(task, a, command, "", &text);
    *out = (struct dict){.arena = a};
    for (const char **line = str_split(a, text, '\n'); *line != NULL; line++) {
        const char **words = str_split(a, *line, ' ');
        if (words[0] != NULL && words[1] != NULL && words[2] != NULL) {
            words[KEY_WORDS] = NULL;
            dict_put(out, slice_str(str_join(a, words, " ")), words[0]);
        }
    }
    return fault;
}

static const char *mend(struct task *task, struct arena *a, const struct kernel_table *table,
                        const struct val *wanted)
{
    struct dict present;
    const char *fault = list(task, a, table, &present);
    struct dict keys = dict_of_members(a, wanted);
    struct bytes script = {0};
    DICT_EACH (entry, &present) {
        if (dict_get(&keys, entry->key) == NULL) {
            bytes_printf(&script, "%s del %s %s\n", table->object, (const char *)entry->value,
                         table->selector);
        }
    }
    VAL_EACH (entry, wanted) {
        if (dict_add(&present, val_key(entry))) {
            bytes_printf(&script, "%s replace %s %s %s\n", table->object, entry->key,
                         table->selector, entry->string);
        }
    }
    const char *commands = str_take_bytes(a, &script);
    return fault != NULL || commands[0] == '\0'
               ? fault
               : run(task, a, str_printf(a, "%s -force -batch -", table->program), commands, NULL);
}

static const char *mend_routes(const struct pod_routes *plan, struct task *task, struct arena *a,
                               size_t family)
{
    struct dict present;
    const char *fault = mend(task, a, &route_tables[family], plan->routes[family]);
    if (fault == NULL || list(task, a, &route_tables[family], &present) != NULL) {
        return fault;
    }
    VAL_EACH (route, plan->routes[family]) {
        const char *node = dict_get(&present, val_key(route)) == NULL
                               ? val_get_str(plan->owners, route->key)
                               : NULL;
        if (node != NULL) {
            return str_printf(a, "no route to the pods of node %s (%s)%s: %s", node, route->key,
                              plan->config->vxlan ? "" : "; a node in another subnet needs VXLAN",
                              fault);
        }
    }
    return fault;
}

static void remove_guard(struct task *task, struct arena *a)
{
    (void)run(task, a, "nft delete table " TABLE, "", NULL); /* it may be absent */
}

static const char *remove_tunnel(struct task *task, struct arena *a)
{
    if (if_nametoindex(LINK) == 0) {
        return NULL;
    }
    const char *fault = run(task, a, "ip link delete " LINK, "", NULL);
    if (fault == NULL) {
        remove_guard(task, a);
    }
    return fault;
}

/* VXLAN believes any packet. So only the nodes may send them, and no pod under a node's address. */
static const char *guard_tunnel(const struct pod_routes *plan, struct task *task, struct arena *a)
{
    const char *ip = strchr(plan->tunnel_address, ':') != NULL ? "ip6" : "ip";
    struct bytes addresses = {0};
    VAL_EACH (peer, plan->peers) {
        bytes_printf(&addresses, "%s%s", peer->key, peer->next != NULL ? ", " : "");
    }
    const char *peers = str_take_bytes(a, &addresses);
    const char *script = str_printf(
        a,
        "add table " TABLE "\nflush table " TABLE "\n"
        "add chain " TABLE " arriving { type filter hook input priority 0; }\n"
        "add chain " TABLE " passing { type filter hook forward priority 0; }\n"
        "add rule " TABLE " arriving udp dport " PORT " %s daddr %s %s saddr { %s } accept\n"
        "add rule " TABLE " arriving udp dport " PORT " counter drop\n"
        "add rule " TABLE " passing udp dport " PORT " %s daddr { %s } counter drop\n",
        ip, plan->tunnel_address, ip, peers, ip, peers);
    return run(task, a, "nft -f -", script, NULL);
}

/* The MAC address follows from all that cannot be changed, so it tells whether the link fits.
 * The link has the pods' gateway addresses, so answers to this host come back through it. */
static const char *set_up_link(const struct pod_routes *plan, struct task *task, struct arena *a)
{
    const char *shown = NULL;
    const char *fault = NULL;
    if (run(task, a, "ip link show " LINK, "", &shown) != NULL ||
        strstr(shown, plan->tunnel_mac) == NULL) {
        const char *add = str_printf(a,
                                     "ip link add " LINK " address %s type vxlan id " NETWORK_ID
                                     " dstport " PORT " local %s nolearning",
                                     plan->tunnel_mac, plan->tunnel_address);
        fault = remove_tunnel(task, a);
        fault = fault != NULL ? fault : run(task, a, add, "", NULL);
    }
    const char *script = str_printf(a, "link set " LINK " mtu %d up\n", plan->mtu);
    VAL_EACH (text, plan->own_ranges) {
        struct cidr range;
        ASSERT(cidr_parse(val_slice(text, ""), &range));
        struct ip gateway = cidr_address(&range, 1);
        script = str_printf(a, "%saddress replace %s dev " LINK "%s\n", script,
                            ip_text(a, &gateway), gateway.len == 16 ? " nodad" : "");
    }
    fault = fault != NULL ? fault : guard_tunnel(plan, task, a);
    fault = fault != NULL ? fault : run(task, a, "ip -batch -", script, NULL);
    return fault == NULL ? NULL
                         : str_printf(a,
                                      "cannot set up VXLAN, which needs the kernel module vxlan "
                                      "and UDP port " PORT ": %s",
                                      fault);
}

static const char *set_up_tunnel(const struct pod_routes *plan, struct task *task, struct arena *a)
{
    const char *fault = set_up_link(plan, task, a);
    fault = fault != NULL ? fault : mend(task, a, &forwarding_table, plan->forwarding);
    return fault != NULL ? fault : mend(task, a, &neighbor_table, plan->neighbors);
}

const char *pod_routes_apply(const struct pod_routes *plan, struct task *task, struct arena *a)
{
    const char *fault =
        plan->peers->len > 0 ? set_up_tunnel(plan, task, a) : remove_tunnel(task, a);
    for (const char *const *range = plan->config->ranges; *range != NULL; range++) {
        const char *failure = mend_routes(plan, task, a, strchr(*range, ':') != NULL);
        fault = fault != NULL ? fault : failure;
    }
    return fault;
}

/* Each part may be absent, so failures are no news. */
void pod_routes_remove(struct task *task, struct arena *a)
{
    (void)remove_tunnel(task, a);
    remove_guard(task, a);
    (void)run(task, a, "ip -4 route flush proto " ROUTE_PROTOCOL, "", NULL);
    (void)run(task, a, "ip -6 route flush proto " ROUTE_PROTOCOL, "", NULL);
}
