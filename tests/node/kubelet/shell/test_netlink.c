/* test_netlink.c - which changes of the test's network namespace are news, and to whom. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <uv.h>

#include "base/linked.h"
#include "node/kubelet/host/address.h"
#include "node/kubelet/network/changes.h"
#include "node/kubelet/network/pod_routes.h"
#include "tests/node/kubelet/shell/rig.h"

#define FDS_MAX 256
#define UPLINK                                                                                     \
    "ip link set lo up; ip link add eth0 type veth peer name veth-far; ip link set eth0 up; "      \
    "ip link set veth-far up; ip address add 192.0.2.1/24 dev eth0"

static bool shell(struct rig *r, const char *script)
{
    /* NOLINTNEXTLINE(cert-env33-c,concurrency-mt-unsafe): fixed commands, in the only thread */
    return system(str_printf(r->a, "set -e; PATH=$PATH:/usr/sbin; %s", script)) == 0;
}

static void count(void *n)
{
    ++*(unsigned *)n;
}

/* The next burst of announcements overflows each netlink socket. */
static void shrink_queues(void)
{
    for (int fd = 0; fd < FDS_MAX; fd++) {
        int domain = 0;
        if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &(socklen_t){sizeof(domain)}) == 0 &&
            domain == AF_NETLINK) {
            assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){1}, sizeof(int)), 0);
        }
    }
}

static void only_changes_that_matter_to_pods_are_news(void **state)
{
    static const char churn[] =
        "for n in 2 3 4 5 6; do ip link add veth$n up type veth peer name veth-pod; "
        "ip link set veth-pod up; ip address add 10.244.0.1/32 dev veth$n; "
        "ip address add fd00:244::1/128 dev veth$n nodad; ip route add 10.244.0.$n dev veth$n; "
        "ip route add fd00:244::$n dev veth$n; ip link delete veth$n; done";
    static const struct {
        const char *script;
        unsigned n_calls;
    } rows[] = {
        {churn, 0},
        {"ip route add 198.51.100.0/24 via 192.0.2.254", 0},
        {"ip route add default via 192.0.2.254 table 7", 0},
        {"ip neighbor add 192.0.2.9 lladdr 02:00:00:00:00:09 dev eth0", 0},
        {"ip address add " POD_NETWORK_DNS " dev lo", 0},
        {"ip address delete " POD_NETWORK_DNS "/32 dev lo", 1},
        {"for n in 1 2 3; do ip route add 10.244.$n.0/24 via 192.0.2.9 proto 112; done", 1},
        {"ip route replace 10.244.1.0/24 via 192.0.2.254", 1},
        {"ip route add default via 192.0.2.254", 1},
        {"ip link set eth0 mtu 1400", 1},
        {"ip address flush dev eth0", 1},
    };
    struct rig *r = *state;
    const struct pod_network_config config = {.ranges = STRINGS("10.244.0.0/16", "fd00:244::/56"),
                                              .cni_dir = "/none"};
    struct network_changes changes;
    unsigned n = 0;
    if (!shell(r, UPLINK)) {
        skip();
    }
    assert_true(shell(r, "until ip link show eth0 | grep -q 'state UP'; do :; done"));
    assert_int_equal(network_changes_open(&changes, r->loop, &config, count, &n, NULL), OK);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++, n = 0) {
        assert_true(shell(r, rows[i].script));
        rig_pass(r, 2);
        if (n != rows[i].n_calls) {
            fail_msg("%u calls after: %s", n, rows[i].script);
        }
    }
    shrink_queues();
    for (unsigned round = 1; round <= 2; round++) { /* it still listens after an overflow */
        assert_true(shell(r, churn));
        rig_pass(r, 2);
        assert_int_equal(n, round);
    }
    network_changes_close(&changes);
    rig_tick(r);
    assert_true(shell(r, "ip link delete eth0"));
}

static void a_refusal_has_its_code_and_the_kernels_reason(void **state)
{
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    struct net_route route = {.protocol = POD_ROUTE_PROTOCOL};
    (void)state;
    assert_true(cidr_parse(slice_str("10.244.1.0/24"), &route.target));
    assert_true(ip_parse(slice_str("203.0.113.9"), &route.gateway));
    assert_false(routing_put_route(&nl, &route));
    assert_int_equal(nl.error, ENETUNREACH);
    assert_non_null(strstr(nl.reason, "invalid gateway"));
    assert_true(routing_delete_route(&nl, &route));
    netlink_close(&nl);
}

static void the_best_real_default_route_gives_the_hosts_address(void **state)
{
    static const char *const rows[][2] = {
        {"seq -f 'route add blackhole 0.0.%g.0/24' 250 | ip -batch -; "
         "ip -6 route add default dev veth-far",
         "203.0.113.1"},
        {"ip route add default via 192.0.2.254 metric 60", "192.0.2.1"},
        {"ip route add unreachable default metric 1; ip route add 0.0.0.0/1 via 192.0.2.254; "
         "ip route add default via 192.0.2.254 table 7; "
         "ip route add default via 203.0.113.254 metric 50",
         "203.0.113.1"},
        {"ip route add default via 192.0.2.254 metric 40", "192.0.2.1"},
        {"ip route add default metric 30 nexthop via 203.0.113.253 nexthop via 192.0.2.254",
         "203.0.113.1"},
    };
    struct rig *r = *state;
    if (!shell(r, UPLINK "; ip address add 203.0.113.1/24 dev veth-far")) {
        skip();
    }
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_true(shell(r, rows[i][0]));
        assert_string_equal(host_address(r->a, false), rows[i][1]);
    }
    assert_true(shell(r, "ip link delete eth0"));
}

static void a_listing_has_the_routes_of_one_protocol_in_the_main_table(void **state)
{
    struct rig *r = *state;
    if (!shell(r, UPLINK)) {
        skip();
    }
    assert_true(shell(r, "ip route add 10.244.1.0/24 via 192.0.2.9 proto 112; "
                         "ip route add 10.244.2.0/24 via 192.0.2.9 proto 112 table 7; "
                         "ip route add 10.244.3.0/24 via 192.0.2.9 proto bgp"));
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    struct net_route *routes = NULL;
    assert_true(routing_routes(&nl, r->a, AF_INET, POD_ROUTE_PROTOCOL, &routes));
    assert_true(routes != NULL && routes->next == NULL);
    assert_string_equal(cidr_text(r->a, &routes->target), "10.244.1.0/24");
    assert_true(routing_routes(&nl, r->a, AF_INET6, POD_ROUTE_PROTOCOL, &routes));
    assert_null(routes);
    netlink_close(&nl);
    assert_true(shell(r, "ip link delete eth0"));
}

struct race {
    struct rig *rig;
    struct net_address *addresses;
    bool done;
};

static void list_addresses(struct task *task, void *arg)
{
    struct race *race = arg;
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    nl.task = task;
    ASSERT(routing_addresses(&nl, race->rig->a, &race->addresses));
    netlink_close(&nl);
    race->done = true;
}

static void delete_first_address(struct task *task, void *arg)
{
    struct race *race = arg;
    (void)task;
    ASSERT(!race->done && shell(race->rig, "ip address delete 10.9.0.1/32 dev eth0"));
}

/* The kernel resumes a listing at a position, so a deletion before that hides a later entry. */
static void a_deletion_during_a_listing_hides_no_address(void **state)
{
    struct rig *r = *state;
    struct race race = {.rig = r};
    if (!shell(r, UPLINK)) {
        skip();
    }
    assert_true(shell(r, "for n in 0 1 2 3 4 5 6 7; do "
                         "seq -f \"address add 10.9.$n.%g/32 dev eth0\" 250; done | ip -batch -"));
    struct task_pool *pool = r->pools[r->n_starts++] = task_pool_create(r->loop);
    task_start(pool, list_addresses, &race);
    task_start(pool, delete_first_address, &race);
    while (!race.done) {
        rig_tick(r);
    }
    unsigned n = 0;
    LINKED_EACH (address, race.addresses) {
        const char *text = ip_text(r->a, &address->subnet.ip);
        n += str_starts(text, "10.9.") && !str_eq(text, "10.9.0.1");
    }
    assert_int_equal(n, 8 * 250 - 1);
    assert_true(shell(r, "ip link delete eth0"));
}

struct writing {
    struct nft_table *table;
    const char *content;
    bool done;
};

static void run_writing(struct task *task, void *arg)
{
    struct writing *w = arg;
    ASSERT(nft_table_write(w->table, task, w->content, NULL) == OK);
    w->done = true;
}

/* The rig would let the time limit of nft pass before that has run. */
static void write_table(struct rig *r, struct nft_table *table, const char *content)
{
    struct writing w = {table, content, false};
    struct pollfd events = {.fd = uv_backend_fd(loop_uv(r->loop)), .events = POLLIN};
    task_start(r->pools[0], run_writing, &w);
    while (!w.done) {
        (void)uv_run(loop_uv(r->loop), UV_RUN_NOWAIT);
        loop_skip(r->loop, 1);
        (void)poll(&events, 1, 1);
    }
    rig_pass(r, 2);
}

static void a_listener_hears_of_foreign_transactions_on_its_table(void **state)
{
    struct rig *r = *state;
    struct nft_watch *watch = NULL;
    struct nft_table table = {0};
    struct nft_listener host;
    unsigned n_own = 0;
    unsigned n_host = 0;
    struct netlink bus = netlink_open(NETLINK_NETFILTER, 0); /* qemu-user has none */
    netlink_close(&bus);
    if (bus.error != 0 || !shell(r, "nft flush ruleset")) {
        skip();
    }
    r->pools[r->n_starts++] = task_pool_create(r->loop);
    assert_int_equal(nft_watch_open(r->loop, &watch, NULL), OK);
    nft_listener_start(&table.listener, watch, "pintle-test", count, &n_own);
    nft_listener_start(&host, watch, NFT_HOST_TABLES, count, &n_host);
    write_table(r, &table, "chain c {}\n");
    assert_int_equal(n_own + n_host, 0);

    assert_true(shell(r, "nft add table ip one; nft add table ip two"));
    rig_pass(r, 2);
    assert_true(n_own == 0 && n_host == 1 && nft_table_holds(&table, "chain c {}\n"));
    assert_true(shell(r, "nft add rule inet pintle-test c drop"));
    rig_pass(r, 2);
    assert_true(n_own == 1 && n_host == 1 && !nft_table_holds(&table, "chain c {}\n"));

    const char *large = "";
    for (unsigned i = 0; i < 500; i++) {
        large = str_printf(r->a, "%schain c%u { accept; }\n", large, i);
    }
    shrink_queues();
    write_table(r, &table, large);
    assert_true(n_own == 1 && n_host == 1); /* the count of transactions shows that it was ours */
    assert_true(shell(r, "nft flush ruleset"));
    rig_pass(r, 2);
    assert_true(n_own == 2 && n_host == 2);
    nft_listener_stop(&host);
    nft_listener_stop(&table.listener);
    nft_watch_close(&watch);
    rig_tick(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(only_changes_that_matter_to_pods_are_news),
        RIG_CASE(a_refusal_has_its_code_and_the_kernels_reason),
        RIG_CASE(the_best_real_default_route_gives_the_hosts_address),
        RIG_CASE(a_listing_has_the_routes_of_one_protocol_in_the_main_table),
        RIG_CASE(a_deletion_during_a_listing_hides_no_address),
        RIG_CASE(a_listener_hears_of_foreign_transactions_on_its_table),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
