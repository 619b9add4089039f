/* test_addresses.c - which addresses the node takes for its own, in the test's network namespace. */
#include <stdlib.h>

#include "node/kubelet/cluster/node_object.h"
#include "node/kubelet/host/address.h"
#include "node/kubelet/host/facts.h"
#include "tests/node/kubelet/shell/rig.h"

static const char *host_ips(struct rig *r)
{
    return kube_json_text(r->a, val_at(api_get(r, KUBE_RESOURCE(pods), "p"), "status.hostIPs"));
}

static void pods_have_the_addresses_that_a_cloud_gives_the_node(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    r->settings.external_cloud = true;
    rig_add_pod(r, "p", "", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    assert_string_equal(host_ips(r), "[{\"ip\":\"192.0.2.1\"}]");
    struct val *node = val_clone(r->a, api_get(r, KUBE_RESOURCE(nodes), "n1"));
    val_set(
        r->a, node, "status.addresses",
        rig_yaml(
            r,
            "[{type: ExternalIP, address: 203.0.113.1}, {type: Hostname, address: n1}, "
            "{type: ExternalIP, address: '2001:db8::1'}, {type: InternalIP, address: 10.0.0.1}]"));
    api_put(r, KUBE_RESOURCE(nodes), node);
    RIG_AWAIT(r, 10, str_eq(host_ips(r), "[{\"ip\":\"10.0.0.1\"},{\"ip\":\"2001:db8::1\"}]"));
}

static void a_node_that_exists_gets_its_zone_and_no_wildcard_for_the_cloud(void **state)
{
    static const char *const addresses[][3] = {{"10.0.0.1", "::"}, {"::"}};
    static const char *const provided[] = {"\"10.0.0.1\"", "null"};
    struct rig *r = *state;
    rig_start(r, "");
    struct node_config settings = r->settings;
    settings.external_cloud = true;
    settings.labels = rig_yaml(r, "{topology.kubernetes.io/zone: b, team: x}");
    for (size_t i = 0; i < ARRAY_LEN(addresses); i++) {
        settings.node_ips = addresses[i];
        const struct val *patch = node_object_adoption(r->a, &settings, r->kubelet.facts);
        const struct val *value =
            val_get(val_at(patch, "metadata.annotations"), "alpha.kubernetes.io/provided-node-ip");
        assert_non_null(value);
        assert_string_equal(kube_json_text(r->a, value), provided[i]);
        assert_non_null(meta_label(patch, "topology.kubernetes.io/zone"));
        assert_null(meta_label(patch, "team"));
    }
}

static bool ip(struct rig *r, const char *words)
{
    /* NOLINTNEXTLINE(cert-env33-c,concurrency-mt-unsafe): a fixed command, in the only thread */
    return system(str_printf(r->a, "ip %s", words)) == 0;
}

static void a_host_without_ipv4_uses_ipv6_until_it_has_it(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    struct node_config settings = r->settings;
    struct node_facts facts = {0};
    settings.node_ips = NULL;
    if (!ip(r, "link add eth0 up type veth peer name far") || !ip(r, "link set far up") ||
        !ip(r, "address add 2001:db8::5/64 dev eth0 nodad")) {
        skip();
    }
    assert_true(
        ip(r, "address add 2001:db8::6/64 dev eth0 nodad preferred_lft 0")); /* listed first */
    assert_true(ip(r, "address add 2001:db8::7/64 dev eth0 nodad")); /* a floating address */
    assert_true(ip(r, "link add docker0 up type veth peer name inner"));
    assert_true(ip(r, "address add 172.17.0.1/16 dev docker0"));
    assert_null(node_facts_read(r->a, &settings, &facts));
    assert_string_equal(facts.ips[0], "2001:db8::5"); /* also without a default route */
    assert_true(ip(r, "-6 route add default dev eth0"));
    assert_null(node_facts_read(r->a, &settings, &facts));
    assert_string_equal(facts.ips[0], "2001:db8::5");
    assert_false(node_facts_follow_address(r->a, &settings, &facts));
    assert_string_equal(host_address(r->a, false), "172.17.0.1"); /* for a server of IPv4 pods */

    assert_true(ip(r, "address add 192.0.2.5/24 dev eth0"));
    assert_true(node_facts_follow_address(r->a, &settings, &facts));
    assert_string_equal(str_join(r->a, facts.ips, ","), "192.0.2.5");
    assert_string_equal(host_address_beside(r->a, "192.0.2.5"), "2001:db8::5");
    assert_true(ip(r, "link delete eth0"));
    assert_null(node_facts_read(r->a, &settings, &facts));
    assert_string_equal(facts.ips[0], "172.17.0.1"); /* it has nothing else */
    assert_true(ip(r, "link delete docker0"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(pods_have_the_addresses_that_a_cloud_gives_the_node),
        RIG_CASE(a_node_that_exists_gets_its_zone_and_no_wildcard_for_the_cloud),
        RIG_CASE(a_host_without_ipv4_uses_ipv6_until_it_has_it),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
